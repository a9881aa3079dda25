//go:build unix

package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/tests/check"
)

const (
	// waitingReads are sent to a paused leader in each round, to be read when it resumes. They
	// must fit into a pipe.
	waitingReads = 300
	// leastReads is how many reads it must answer in each round.
	leastReads = 500
)

// TestNoStaleReads pauses the leader, waits until another one has acknowledged a write, and
// resumes the old one, which may still believe that it leads. It must not answer reads with
// less than was acknowledged before.
func TestNoStaleReads(t *testing.T) {
	long.Test(t)
	c := startCluster(t, "alpha", "bravo", "charlie")
	for round := range *rounds {
		leader := c.Leader()
		r := &staleReads{cluster: c, leader: leader, others: c.Others(leader)}
		r.run(round)
		if t.Failed() {
			return
		}
	}
}

// staleReads looks for stale reads from one deposed leader.
type staleReads struct {
	*cluster
	leader       string
	others       []string
	acknowledged atomic.Uint64 // the highest revision of the key
	answered     atomic.Int64
}

func (s *staleReads) run(round int) {
	p := s.Node(s.leader)
	ctx, stop := context.WithTimeout(s.T.Context(), patience)
	defer stop()
	p.Pause()
	defer p.Resume()
	// This is acknowledged only once there is a new leader.
	if r := s.write(ctx, s.others[0], fmt.Sprint(round)); r.Outcome != outcome.Done {
		s.T.Fatalf("round %d: write without %s: %v", round, s.leader, r.Err)
	}
	var reads, writes sync.WaitGroup
	defer writes.Wait()
	defer stop()
	for i, name := range s.others {
		writes.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				s.write(ctx, name, fmt.Sprint(round, i, n))
			}
		})
	}
	sent := p.Sent()
	for range waitingReads {
		reads.Go(func() { s.read(ctx) })
	}
	s.Eventually("reads to wait in the paused leader", func() bool { return p.Sent()-sent >= waitingReads })
	p.Resume()
	for range 8 {
		reads.Go(func() {
			for s.answered.Load() < leastReads && ctx.Err() == nil {
				s.read(ctx)
			}
		})
	}
	reads.Wait()
	if n := s.answered.Load(); n < leastReads {
		s.T.Errorf("round %d: only %d reads were answered", round, n)
	}
}

func (s *staleReads) write(ctx context.Context, name, value string) check.Result {
	r := s.Client(name).Do(ctx, check.Op{Kind: check.Set, Key: "key", Value: value})
	for known := s.acknowledged.Load(); r.Outcome == outcome.Done && r.Revision > known; known = s.acknowledged.Load() {
		s.acknowledged.CompareAndSwap(known, r.Revision)
	}
	return r
}

func (s *staleReads) read(ctx context.Context) {
	least := s.acknowledged.Load()
	r := s.Client(s.leader).Do(ctx, check.Op{Kind: check.Get, Key: "key"})
	if r.Outcome != outcome.Done {
		return
	}
	s.answered.Add(1)
	if r.Revision < least {
		s.T.Errorf("%s read revision %d after %d was acknowledged", s.leader, r.Revision, least)
	}
}
