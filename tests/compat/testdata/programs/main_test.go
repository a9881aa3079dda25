// Package programs has ordinary programs that use only the public API of release 0.5.0. They judge
// nothing: they write what their calls have seen to results.json, for TestPrograms to compare.
package programs

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
)

var results = map[string]calls{}

func TestMain(m *testing.M) {
	m.Run()
	text, _ := json.Marshal(results)
	if err := os.WriteFile("results.json", text, 0o644); err != nil {
		panic(err)
	}
}

type calls struct {
	Done, Failed  int
	Mean, Slowest time.Duration
	FirstError    string
}

// program is a cluster of three nodes that alpha leads, and the record of its calls.
type program struct {
	*kithtest.Cluster
	t *testing.T

	mu    sync.Mutex
	seen  calls
	total time.Duration
}

// operation is one call by one of several callers.
type operation func(ctx context.Context, caller int) error

func run(t *testing.T, main func(*program)) {
	options := kithtest.Options{
		Logger:     slog.New(slog.DiscardHandler),
		Conditions: memnet.Conditions{Delay: time.Millisecond},
		Patience:   time.Minute,
	}
	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		p := &program{Cluster: c, t: t}
		for _, node := range c.Nodes() {
			p.must(node.Ready(t.Context()))
		}
		time.Sleep(3 * time.Second)
		p.must(c.Node("alpha").TransferLeader(t.Context(), "alpha"))
		time.Sleep(3 * time.Second)

		main(p)
		p.seen.Mean = p.total / time.Duration(max(p.seen.Done, 1))
		results[t.Name()] = p.seen
	})
}

func (p *program) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// call makes one call, and records it.
func (p *program) call(caller int, timeout time.Duration, op operation) {
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	begun := time.Now()
	err := op(ctx, caller)
	took := time.Since(begun)

	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		if p.seen.Failed++; p.seen.Failed == 1 {
			p.seen.FirstError = err.Error()
		}
		return
	}
	p.seen.Done++
	p.seen.Slowest = max(p.seen.Slowest, took)
	p.total += took
}

// forget discards the calls so far, such as those during a fault.
func (p *program) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen, p.total = calls{}, 0
}

// burst makes n calls at once, and waits for them.
func (p *program) burst(n int, timeout time.Duration, op operation) {
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() { p.call(i, timeout, op) })
	}
	callers.Wait()
}

// pool starts n callers, each of which makes one call after the other, with a short pause.
func (p *program) pool(n int, timeout time.Duration, op operation) (stop func()) {
	running, cancel := context.WithCancel(p.t.Context())
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			time.Sleep(time.Duration(i) * time.Millisecond)
			for running.Err() == nil {
				p.call(i, timeout, op)
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		callers.Wait()
	}
}

// cutOff isolates a node from now on, for so long.
func (p *program) cutOff(name string, d time.Duration) {
	p.Partition([]string{name})
	time.AfterFunc(d, p.Heal)
}

// rollOut restarts alpha and bravo, one after the other. It calls setUp for each new process.
func (p *program) rollOut(setUp func(name string)) {
	for _, name := range []string{"alpha", "bravo"} {
		time.Sleep(3 * time.Second)
		p.Leave(name)
		p.must(p.Restart(name).Ready(p.t.Context()))
		setUp(name)
	}
	time.Sleep(3 * time.Second)
}
