// Command simple is a provider with a few tasks. Start it beside an agent:
//
//	kith agent --standalone --name alpha --socket-dir /tmp/mistify
//	simple -n simple -u unix:///tmp/mistify/coordinator/alpha.sock
//	kith call SystemStatus '{"guest_id": "a"}'
package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log"
	"net/url"
	"time"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/provider"
	"github.com/kith-go/kith/provider/acomm"
)

func main() {
	config := provider.NewConfig(nil, nil)
	pflag.Parse()
	if err := errors.Join(config.LoadConfig(), config.SetupLogging()); err != nil {
		log.Fatal(err)
	}
	server, err := provider.NewServer(config)
	if err != nil {
		log.Fatal(err)
	}
	simple{config, server.Tracker()}.RegisterTasks(*server)
	if err := server.Start(); err != nil {
		log.Fatal(err)
	}
	server.StopOnSignal()
}

// simple implements provider.Provider.
type simple struct {
	config  *provider.Config
	tracker *acomm.Tracker
}

var _ provider.Provider = simple{}

// RegisterTasks registers all tasks.
func (s simple) RegisterTasks(server provider.Server) {
	server.RegisterTask("CPUInfo", s.cpuInfo)
	server.RegisterTask("DiskInfo", s.diskInfo)
	server.RegisterTask("SystemStatus", s.systemStatus)
	server.RegisterTask("StreamEcho", s.streamEcho)
	server.RegisterTask("DelayedResp", s.delayedResp)
}

type guestArgs struct {
	GuestID string `json:"guest_id"`
}

// guest decodes the arguments of tasks about a guest.
func guest(req *acomm.Request) (args guestArgs, err error) {
	if err := req.UnmarshalArgs(&args); err != nil {
		return args, err
	}
	if args.GuestID == "" {
		return args, errors.New("missing guest_id")
	}
	return args, nil
}

type cpu struct {
	Processor int `json:"processor"`
	MHz       int `json:"mhz"`
}

func (s simple) cpuInfo(req *acomm.Request) (interface{}, *url.URL, error) {
	if _, err := guest(req); err != nil {
		return nil, nil, err
	}
	return []cpu{{0, 2600}, {1, 2600}}, nil, nil
}

type disk struct {
	Device string
	Size   int64
}

func (s simple) diskInfo(req *acomm.Request) (interface{}, *url.URL, error) {
	if _, err := guest(req); err != nil {
		return nil, nil, err
	}
	return []disk{{"vda1", 10 << 30}}, nil, nil
}

type status struct {
	CPUs  []cpu  `json:"cpus"`
	Disks []disk `json:"disks"`
}

// systemStatus calls two other tasks, which can run on any node of the cluster.
func (s simple) systemStatus(req *acomm.Request) (interface{}, *url.URL, error) {
	args, err := guest(req)
	if err != nil {
		return nil, nil, err
	}
	requests := acomm.NewMultiRequest(s.tracker, 0)
	for _, task := range []string{"CPUInfo", "DiskInfo"} {
		r, err := acomm.NewRequest(task, s.tracker.URL().String(), args, nil, nil)
		if err != nil {
			return nil, nil, err
		}
		if err := requests.AddRequest(task, r); err != nil {
			return nil, nil, err
		}
		if err := acomm.Send(s.config.CoordinatorURL(), r); err != nil {
			requests.RemoveRequest(r)
			return nil, nil, fmt.Errorf("%s: %w", task, err)
		}
	}
	responses := requests.Responses()
	cpus, disks := responses["CPUInfo"], responses["DiskInfo"]
	if err := errors.Join(cpus.Error, disks.Error); err != nil {
		return nil, nil, err
	}
	var result status
	err = errors.Join(cpus.UnmarshalResult(&result.CPUs), disks.UnmarshalResult(&result.Disks))
	return result, nil, err
}

// streamEcho returns its arguments as a stream.
func (s simple) streamEcho(req *acomm.Request) (interface{}, *url.URL, error) {
	var data []byte
	if req.Args != nil {
		data = *req.Args
	}
	stream, err := s.tracker.NewStreamUnix(s.config.StreamDir(req.Task), io.NopCloser(bytes.NewReader(data)))
	return nil, stream, err
}

type delay struct {
	Delay       time.Duration `json:"delay"` // in seconds
	ReceivedAt  time.Time     `json:"received_at"`
	RespondedAt time.Time     `json:"responded_at"`
}

func (s simple) delayedResp(req *acomm.Request) (interface{}, *url.URL, error) {
	d := delay{ReceivedAt: time.Now()}
	if err := req.UnmarshalArgs(&d); err != nil {
		return nil, nil, err
	}
	if d.Delay <= 0 {
		return nil, nil, errors.New("delay must be positive")
	}
	time.Sleep(d.Delay * time.Second)
	d.RespondedAt = time.Now()
	return d, nil, nil
}
