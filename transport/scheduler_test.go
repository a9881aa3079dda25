package transport

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestSchedulerShares(t *testing.T) {
	for name, tt := range map[string]struct {
		concurrency, lanes int
		want               []int // running calls of lanes that become busy one after the other
	}{
		"no shards":         {256, 1, []int{256}},
		"busy shards":       {256, 64, []int{192, 48, 12, 3, 1, 0}},
		"two handlers":      {2, 64, []int{1, 1, 0}},
		"a single handler":  {1, 64, []int{1, 0}},
		"a handful of them": {8, 64, []int{6, 1, 1}},
	} {
		s := scheduler{concurrency: tt.concurrency, queue: tt.concurrency, lanes: make([]lane, tt.lanes)}
		var running, waiting []int
		for i := range tt.want {
			l := &s.lanes[i]
			for s.begin(&call{lane: l}) || s.enqueue(&call{lane: l}) {
			}
			running, waiting = append(running, l.running), append(waiting, l.waiting.len())
		}

		if !slices.Equal(running, tt.want) || !slices.Equal(waiting, tt.want) {
			t.Errorf("%s: %v run and %v wait, want %v", name, running, waiting, tt.want)
		}
	}
}

// TestSchedulerRunsEveryCall: in any order of events, the limits hold, each lane keeps its order,
// and no call is left waiting.
func TestSchedulerRunsEveryCall(t *testing.T) {
	for seed := range uint64(200) {
		chance := rand.New(rand.NewPCG(seed, 0))
		s := scheduler{concurrency: 1 + chance.IntN(12), queue: chance.IntN(30), lanes: make([]lane, 1+chance.IntN(5))}

		var running []*call
		last, accepted, ended := make(map[*lane]uint64), 0, 0
		run := func(c *call) {
			if running = append(running, c); c.id < last[c.lane] || len(running) > s.concurrency {
				t.Fatalf("seed %d: call %d runs after %d, as one of %d", seed, c.id, last[c.lane], len(running))
			}
			last[c.lane] = c.id
		}

		for id := uint64(1); id < 300 || len(running) > 0; id++ {
			switch step := chance.IntN(20); {
			case step == 0:
				ended += len(s.remove(func(*call) bool { return chance.IntN(2) == 0 }))
			case step < 12 && id < 300:
				if c := (&call{id: id, lane: &s.lanes[chance.IntN(len(s.lanes))]}); s.begin(c) {
					accepted++
					run(c)
				} else if s.enqueue(c) {
					accepted++
				}
			case len(running) > 0:
				i := chance.IntN(len(running))
				s.finish(running[i])
				running, ended = slices.Delete(running, i, i+1), ended+1
				for c := s.next(); c != nil; c = s.next() {
					run(c)
				}
			}
		}

		if ended != accepted || s.waiting != 0 || s.running != 0 || s.turns.len() != 0 {
			t.Fatalf("seed %d: %d of %d calls have ended: %+v", seed, ended, accepted, s)
		}
	}
}

// After a caller has given up the newest request is next, but it passes no one-way message.
func TestSchedulerAfterCallerGaveUp(t *testing.T) {
	s := scheduler{concurrency: 9, queue: 9, lanes: make([]lane, 1)}
	s.lanes[0].patience.GaveUp(time.Now().Add(-time.Hour), time.Now())
	for _, id := range []uint64{1, 0, 2, 3} {
		s.enqueue(&call{id: id, lane: &s.lanes[0], callContext: callContext{parent: t.Context()}})
	}

	for _, want := range []uint64{1, 0, 3, 2} {
		if got := s.next().id; got != want {
			t.Fatalf("call %d runs, want %d", got, want)
		}
	}
}

// Removed calls do not delay the change to newest first, and a handler with InOrder never makes it.
func TestOrderAfterCallsWereRemoved(t *testing.T) {
	for name, tt := range map[string]struct {
		option HandleOption
		want   []uint64
	}{
		"one at a time": {Concurrency(1), []uint64{0, 2, 1}},
		"in order":      {InOrder(), []uint64{0, 1, 2}},
		"inline":        {Inline(), []uint64{0, 1, 2}},
	} {
		s := &newService(nil, "", nil, nil, []HandleOption{Concurrency(1), tt.option}).calls
		running := &call{lane: &s.lanes[0], queued: time.Now().Add(-time.Hour), tooLate: true}
		s.begin(running)
		for _, id := range []uint64{9, 9, 9, 9, 0, 1, 2} {
			s.enqueue(&call{id: id, lane: &s.lanes[0], callContext: callContext{parent: t.Context()}})
		}
		s.remove(func(c *call) bool { return c.id == 9 })

		for _, want := range tt.want {
			s.finish(running)
			if running = s.next(); running.id != want {
				t.Errorf("%s: call %d runs, want %d", name, running.id, want)
			}
		}
	}
}
