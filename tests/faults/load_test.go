package faults_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

const (
	// writeInterval is the time between two writes of a load, on all nodes together.
	writeInterval = 200 * time.Millisecond
	// largeValue is a size that needs several packets, and loadRate the bytes per second with it.
	largeValue = 10 << 10
	loadRate   = largeValue * int(time.Second/writeInterval)
)

// steadyLoad is a set of callers that a cluster without faults can serve. Each makes one call after
// the other, and waits for callTime.
type steadyLoad struct {
	ctx     context.Context
	cancel  context.CancelFunc
	callers sync.WaitGroup

	mu            sync.Mutex // guards the fields below
	failure       error      // the latest one
	began, failed time.Time  // of that call
}

// startLoad writes a value through one node after the other.
func startLoad(t *testing.T, c *kithtest.Cluster, value []byte) *steadyLoad {
	l := new(steadyLoad)
	l.ctx, l.cancel = context.WithCancel(t.Context())

	nodes := c.Nodes()
	for i, n := range nodes {
		l.add(n, time.Duration(i)*writeInterval, time.Duration(len(nodes))*writeInterval, func(ctx context.Context) error {
			_, err := n.KV().Set(ctx, "half/load", value)
			return err
		})
	}
	return l
}

// writeOnAllNodes writes large values until stop is called.
func writeOnAllNodes(t *testing.T, c *kithtest.Cluster) (stop func()) {
	return writeInTurns(t, c, sim.RandomBytes(largeValue))
}

// writeInTurns writes a value until stop is called.
func writeInTurns(t *testing.T, c *kithtest.Cluster, value []byte) (stop func()) {
	return startLoad(t, c, value).stop
}

func (l *steadyLoad) stop() {
	l.cancel()
	l.callers.Wait()
}

// add starts a caller on n that begins after delay, and makes at most one call in each interval.
func (l *steadyLoad) add(n *kith.Node, delay, interval time.Duration, call func(context.Context) error) {
	l.callers.Go(func() {
		for time.Sleep(delay); l.ctx.Err() == nil; {
			began := time.Now()
			ctx, cancel := context.WithTimeout(l.ctx, callTime)
			if err := call(ctx); err != nil {
				l.mu.Lock()
				l.failure, l.began, l.failed = fmt.Errorf("%s: %w", n.Name(), err), began, time.Now()
				l.mu.Unlock()
			}
			cancel()
			wakeup.Sleep(l.ctx, time.Until(began.Add(interval)))
		}
	})
}

// addRequests keeps a handler so busy that requests always wait for it. The handler is stalled until
// resume is called, so that callers give up meanwhile.
func (l *steadyLoad) addRequests(t *testing.T, from, to *kith.Node) (resume func()) {
	t.Helper()
	const subject, handlers, work = "half.load", 2, time.Second

	stall, resume := context.WithCancel(l.ctx)
	err := to.Handle(subject, func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		<-stall.Done()
		wakeup.Sleep(ctx, work/2+rand.N(work)) // handlers that end together would empty the queue
		return transport.Message{}, ctx.Err()
	}, transport.Concurrency(handlers))
	if err != nil {
		t.Fatal(err)
	}

	for i := range 2 * handlers { // doctor would report a longer queue
		l.add(from, time.Duration(i)*work/handlers, work/2, func(ctx context.Context) error {
			_, err := from.Request(ctx, to.Name(), subject, nil)
			return err
		})
	}
	return resume
}

// checkRecovery checks that calls stop failing within the limit while the load continues, and then stops
// the load. Call it when the fault of a node has just healed. That node also reads and takes a lock.
func (l *steadyLoad) checkRecovery(t *testing.T, node *kith.Node, limit time.Duration) {
	t.Helper()
	defer l.stop()

	l.add(node, 0, time.Second, func(ctx context.Context) error {
		_, err := node.KV().Get(ctx, "half/load")
		return err
	})
	var held *lock.Held
	l.add(node, 0, time.Second, func(ctx context.Context) (err error) {
		if held == nil {
			held, err = node.Lock("half/load").Acquire(ctx)
		} else {
			held, err = nil, held.Release(ctx)
		}
		return err
	})

	// A call that starves shows only at its timeout.
	const quiet = callTime + time.Second
	healed := time.Now()
	for time.Sleep(quiet); ; sim.Pause(l.ctx) {
		l.mu.Lock()
		failure, after, since := l.failure, max(l.began.Sub(healed), 0), time.Since(l.failed)
		l.mu.Unlock()

		if after > limit {
			t.Errorf("Recovery: a call that began %v after the fault had healed has failed: %v", after, failure)
			return
		}
		if since >= quiet {
			return
		}
	}
}
