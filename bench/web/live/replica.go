package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// broker is the part of a replica that differs between the systems.
type broker interface {
	// ServeHTTP serves the stream of the query's topic. It begins with an event without a timestamp.
	http.Handler
	publish(ctx context.Context, topic, data string) error
	close()
}

// replica is a process that serves streams and publishes events.
type replica struct {
	harness.NoProber
	broker
}

// startReplica returns the function that starts a replica with a broker.
func startReplica(start func(context.Context, harness.Spec) (broker, error)) func(context.Context, harness.Spec) (process, func(), error) {
	return func(ctx context.Context, s harness.Spec) (process, func(), error) {
		listener, err := net.Listen("tcp", s.Members[s.Node].ExtraAddr())
		if err != nil {
			return nil, nil, err
		}
		b, err := start(ctx, s)
		if err != nil {
			listener.Close()
			return nil, nil, err
		}

		server := &http.Server{Handler: b}
		go server.Serve(listener) // if it fails, the browsers report that
		return &replica{broker: b}, func() { server.Close(); b.close() }, nil
	}
}

func topicOf(r *http.Request) string { return r.URL.Query().Get("topic") }

// audience is a set of streams, which share one topic or have one each.
type audience struct {
	Streams int
	Shared  bool
}

func (a audience) topic(stream int) string {
	if a.Shared {
		return "news"
	}
	return "user/" + strconv.Itoa(stream)
}

func (a audience) streamsPerTopic() int {
	if a.Shared {
		return a.Streams
	}
	return 1
}

// An event is a JSON object, which centrifuge requires. It begins with its time in Unix nanoseconds.
const (
	eventBytes  = 200
	stampPrefix = `{"sent":`
)

func newEvent() string {
	head := stampPrefix + strconv.FormatInt(time.Now().UnixNano(), 10) + `,"text":"`
	return head + strings.Repeat("x", eventBytes-len(head)-len(`"}`)) + `"}`
}

// publishJob runs the publishers of one replica. There may be none.
type publishJob struct {
	Name       string
	Audience   audience
	Publishers int
	Window     time.Duration
}

// ProfileName implements [harness.Profiled].
func (j *publishJob) ProfileName() string { return j.Name }

// Run returns the number of events, at the end of the window.
func (j *publishJob) Run(ctx context.Context, p process) (any, error) {
	var interval time.Duration // between the events of a publisher
	if j.Audience.Shared {
		interval = time.Second * time.Duration(j.Audience.Streams) / sharedRate
	}

	began := time.Now()
	var published atomic.Uint64
	err := harness.Parallel(j.Publishers, j.Publishers, func(int, int) error {
		for next := began; next.Sub(began) < j.Window && time.Since(began) < j.Window; next = next.Add(interval) {
			time.Sleep(time.Until(next))
			if err := p.(*replica).publish(ctx, j.Audience.topic(rand.IntN(j.Audience.Streams)), newEvent()); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
			published.Add(1)
		}
		return nil
	})

	time.Sleep(time.Until(began.Add(j.Window))) // so that the profile covers the deliveries
	return published.Load(), err
}
