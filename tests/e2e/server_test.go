//go:build unix

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/check"
)

// server is a node in a process of its own, with the slots that it holds.
type server struct {
	node      *kith.Node
	responses chan response

	mu    sync.Mutex // guards slots
	slots map[string]slot
}

// nodeMain runs the process of a node, if the test binary was started as one, and exits. TestMain
// calls it first.
func nodeMain() {
	if config := os.Getenv(configVariable); config != "" {
		os.Exit(serve(config, os.Stdin, os.Stdout))
	}
}

// serve runs a node that answers the requests from in on out, until in ends. It returns the
// exit code.
func serve(config string, in io.Reader, out io.Writer) int {
	s := &server{responses: make(chan response, 64), slots: make(map[string]slot)}
	var writer sync.WaitGroup
	writer.Go(func() {
		for encoder := json.NewEncoder(out); ; {
			r, ok := <-s.responses
			if !ok {
				return
			}
			encoder.Encode(r) // if this fails, the test has exited, and in ends too
		}
	})
	defer writer.Wait()
	defer close(s.responses)

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var started response
	var err error
	s.node, err = start(ctx, config)
	started.fail(err)
	s.responses <- started
	if err != nil {
		return 1
	}
	var requests sync.WaitGroup
	for decoder := json.NewDecoder(in); ; {
		var q request
		if err = decoder.Decode(&q); err != nil {
			break
		}
		requests.Go(func() { s.handle(ctx, q) })
	}
	stop()
	requests.Wait()
	if errors.Is(err, io.EOF) {
		err = s.node.Close()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func start(ctx context.Context, config string) (*kith.Node, error) {
	var c Config
	if err := json.Unmarshal([]byte(config), &c); err != nil {
		return nil, err
	}
	if c.UID != 0 {
		if err := syscall.Setuid(c.UID); err != nil {
			return nil, err
		}
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: c.LogLevel})).With("process", os.Getpid())
	return kith.Start(ctx, kith.Config{
		Name:       c.Name,
		PeersPath:  c.PeersPath,
		Dir:        c.Dir,
		Join:       c.Join,
		Key:        c.Key,
		Observer:   c.Observer,
		Standalone: c.Standalone,
		Logger:     log,
		// The limits of these tests must not depend on the load of the machine.
		SessionTTL:        kith.DefaultSessionTTL,
		LongestSessionTTL: c.LongestTTL,
	})
}

func (s *server) handle(ctx context.Context, q request) {
	if q.Millis > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(q.Millis)*time.Millisecond)
		defer cancel()
	}
	r := response{ID: q.ID}
	r.fail(s.do(ctx, q, &r))
	s.responses <- r
}

func (s *server) do(ctx context.Context, q request, r *response) (err error) {
	switch {
	case q.Op != nil:
		var guard []kv.Condition
		if q.Guard != "" {
			held, err := s.slot(q.Guard)
			if err != nil {
				r.Result = &check.Result{}
				return err
			}
			guard = append(guard, kv.IfHeld(held))
		}
		result := check.Do(ctx, s.node.KV(), *q.Op, guard...)
		err, result.Err = result.Err, nil
		r.Result = &result
	case q.Watch != nil:
		return s.watch(ctx, q)
	case q.Ready:
		return s.node.Ready(ctx)
	case q.Probe:
		r.Status = &Status{ConsensusStatus: *s.node.Status().Consensus}
		return s.node.CheckReady(ctx)
	case q.Status:
		status := s.node.Status()
		r.Status = &Status{Problems: status.Problems, Incarnation: uint64(status.Incarnation)}
		if c := status.Consensus; c != nil {
			r.Status.ConsensusStatus = *c
		}
	case q.Acquire != nil:
		r.Token, err = s.acquire(ctx, *q.Acquire)
	case q.Await != "":
		return s.await(ctx, q.Await)
	case q.Release != "":
		return s.release(ctx, q.Release)
	case q.Slots != nil:
		r.Slots, r.Revision, err = s.read(ctx, *q.Slots)
	case q.Backup != "":
		return s.backup(ctx, q.Backup)
	case q.Lead:
		return s.node.TransferLeader(ctx, s.node.Name())
	case q.Remove != "":
		return s.node.EditPeers(ctx, func(list *peers.Peers) error { return list.Remove(q.Remove) })
	case q.Leave:
		return s.node.Leave(ctx)
	}
	return err
}

func (s *server) backup(ctx context.Context, path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(s.node.Backup(ctx, f), f.Close())
}

// watch sends the changes that q requests. The error says why it ended before Until.
func (s *server) watch(ctx context.Context, q request) error {
	for c, err := range s.node.KV().Watch(ctx, q.Watch.Prefix, kv.Revision(q.Watch.After)) {
		if err != nil {
			return err
		}
		s.responses <- response{ID: q.ID, Change: &c}
		if c.Key == q.Watch.Until {
			return nil
		}
	}
	return errors.New("the watch has ended")
}
