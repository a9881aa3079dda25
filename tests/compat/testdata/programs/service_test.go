package programs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
)

// serviceVariable makes this binary the service of a machine. It holds the serviceSettings as JSON.
const serviceVariable = "PROGRAMS_SERVICE"

// serviceSettings are what a service passes to kith. By default, it runs three nodes with only a name.
type serviceSettings struct {
	Unnamed bool // one node without a name
	Cluster string
	Dir     string // the parent of the state directories

	Nodes     int  // instead of three
	OnlyStart bool // it does not wait for its cluster
	NoDoctor  bool
	BackUp    bool          // after it has counted this run
	Linger    time.Duration // before it counts its peers
}

// serviceRun is what a service prints.
type serviceRun struct {
	Name        string // of the first node
	Peers       int    // in its list
	EarlierRuns int
	Findings    []string // why kith doctor fails
	Backup      []byte
}

func TestMain(m *testing.M) {
	settings := os.Getenv(serviceVariable)
	if settings == "" {
		os.Exit(m.Run())
	}

	if os.Geteuid() == 0 {
		exitOn(errors.Join(syscall.Setgroups(nil), syscall.Setgid(serviceUser), syscall.Setuid(serviceUser)))
	}
	var s serviceSettings
	exitOn(json.Unmarshal([]byte(settings), &s))
	exitOn(json.NewEncoder(os.Stdout).Encode(s.run()))
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// run starts the nodes, counts this run in their cluster, and asks kith doctor.
func (s serviceSettings) run() (seen serviceRun) {
	starting, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	nodes := s.start(starting)
	seen.Name = nodes[0].Name()
	for _, node := range nodes {
		defer node.Close()
	}

	time.Sleep(s.Linger)
	if seen.Peers = len(nodes[0].Peers().Peers); s.OnlyStart {
		return seen
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err := nodes[0].KV().Update(ctx, "runs", func(runs []byte) ([]byte, error) {
		seen.EarlierRuns = len(runs)
		return make([]byte, len(runs)+1), nil
	})
	if exitOn(err); s.BackUp {
		var backup bytes.Buffer
		exitOn(nodes[0].Backup(ctx, &backup))
		seen.Backup = backup.Bytes()
	}
	if s.NoDoctor {
		return seen
	}

	for settled := time.Now().Add(5 * time.Second); ; time.Sleep(250 * time.Millisecond) {
		seen.Findings, err = doctor(ctx, nodes[0])
		if exitOn(err); len(seen.Findings) == 0 || time.Now().After(settled) {
			return seen
		}
	}
}

// start returns the nodes when all are ready or, with OnlyStart, have started.
func (s serviceSettings) start(ctx context.Context) []*kith.Node {
	names := nodeNames[:cmp.Or(s.Nodes, 3)]
	if s.Unnamed {
		names = []string{""}
	}

	nodes := make([]*kith.Node, len(names))
	var starts sync.WaitGroup
	for i, name := range names {
		starts.Go(func() {
			cfg := kith.Config{Name: name, Cluster: s.Cluster, Logger: slog.New(slog.DiscardHandler)}
			if s.Dir != "" {
				cfg.Dir = filepath.Join(s.Dir, name)
			}

			node, err := kith.Start(ctx, cfg)
			exitOn(err)
			if !s.OnlyStart {
				exitOn(node.Ready(ctx))
			}
			nodes[i] = node
		})
	}
	starts.Wait()
	return nodes
}
