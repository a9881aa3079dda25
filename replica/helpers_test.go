package replica_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/replica"
)

// cluster is a cluster in virtual time.
type cluster struct {
	*kithtest.Cluster
	t   *testing.T
	log *process.Output // of all nodes
}

func virtual(t *testing.T, nodes int, fn func(t *testing.T, c *cluster)) {
	log := new(process.Output)
	opts := kithtest.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}
	kithtest.Virtual(t, nodes, opts, func(t *testing.T, c *kithtest.Cluster) { fn(t, &cluster{c, t, log}) })
}

// running is a call of RunOn.
type running struct {
	node      *kith.Node
	beginStop context.CancelFunc
	done      chan struct{}
	err       error
}

// start runs a program on a node. The end of the test stops it.
func (c *cluster) start(name string, cfg replica.Config, program replica.Program) *running {
	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), testKey{}, name))
	r := &running{node: c.Node(name), beginStop: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = replica.RunOn(ctx, r.node, cfg, program)
	}()

	c.t.Cleanup(func() { r.stop() })
	time.Sleep(time.Second) // in virtual time, the program has now come as far as it can
	return r
}

type testKey struct{}

func (r *running) wait() error {
	<-r.done
	return r.err
}

func (r *running) stop() (took time.Duration, err error) {
	began := time.Now()
	r.beginStop()
	err = r.wait()
	return time.Since(began), err
}

// stopCleanly returns the time that the stop has taken.
func (r *running) stopCleanly(t *testing.T) time.Duration {
	t.Helper()
	took, err := r.stop()
	if err != nil {
		t.Errorf("the stop has failed: %v", err)
	}
	return took
}

// probe does what /readyz does.
func (r *running) probe() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return r.node.CheckReady(ctx)
}

// with returns a program that calls setUp and then Wait.
func with(setUp func(r *replica.Replica)) replica.Program {
	return func(_ context.Context, r *replica.Replica) error {
		setUp(r)
		return r.Wait()
	}
}

func idle(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func untilStop(_ context.Context, stop <-chan struct{}) error {
	<-stop
	return nil
}

// useLock fails unless the node is still part of its cluster.
func useLock(ctx context.Context, node *kith.Node) error {
	held, err := node.Lock("job").Acquire(ctx)
	if err != nil {
		return err
	}
	return held.Release(ctx)
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil || !containsAll(err.Error(), parts) || strings.Contains(err.Error(), "\n") {
		t.Errorf("the error is %q, want one line with %q", err, parts)
	}
}

func (c *cluster) wantLogLine(parts ...string) {
	c.t.Helper()
	for _, line := range c.log.Lines() {
		if containsAll(line, parts) {
			return
		}
	}
	c.t.Errorf("no line of the log has %q:\n%s", parts, c.log)
}

func containsAll(text string, parts []string) bool {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return false
		}
	}
	return true
}
