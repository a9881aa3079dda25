package session

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// Each session expires once, when its deadline has passed.
func TestLeasesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var ls Leases
		model := make(map[uint64]time.Duration)
		ending := make(map[uint64]bool)
		var now time.Duration
		some := func() uint64 {
			if len(model) == 0 {
				return 0
			}
			return rapid.SampledFrom(slices.Sorted(maps.Keys(model))).Draw(t, "session")
		}
		t.Repeat(map[string]func(*rapid.T){
			"open": func(t *rapid.T) {
				ttl := rapid.SampledFrom([]time.Duration{time.Second, 5 * time.Second, time.Hour}).Draw(t, "ttl")
				id := ls.newest + 1
				ls.add(id, ttl, now+ttl)
				model[id] = now + ttl
			},
			"renew": func(t *rapid.T) {
				id := some()
				if l := ls.sessions[id]; l != nil && !l.ending {
					l.deadline = max(l.deadline, now+l.ttl)
					model[id] = max(model[id], now+l.ttl)
				}
			},
			"end": func(t *rapid.T) {
				id := some()
				ls.Remove([]uint64{id, id + 1000})
				delete(model, id)
				delete(ending, id)
			},
			"crash": func(t *rapid.T) {
				if id := some(); id != 0 {
					ls.End(id, "")
					ending[id] = true
				}
			},
			"expire": func(t *rapid.T) {
				now += time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond
				want := make(map[uint64]bool)
				for id, deadline := range model {
					if now > deadline && !ending[id] {
						want[id] = true
					}
				}
				got := make(map[uint64]bool)
				for _, id := range ls.expired(now) {
					got[id], ending[id] = true, true
					ls.End(id, "")
				}
				if !maps.Equal(got, want) {
					t.Fatalf("overdue at %v: %v, want %v", now, got, want)
				}
			},
			"": func(t *rapid.T) {
				if len(ls.sessions) != len(model) {
					t.Fatalf("%d leases, %d sessions", len(ls.sessions), len(model))
				}
				for id, l := range ls.sessions {
					if l.deadline != model[id] || l.ending != ending[id] {
						t.Fatalf("lease %+v of session %d, its deadline is %v", l, id, model[id])
					}
				}
				if proposed := len(slices.Compact(slices.Sorted(slices.Values(ls.ending)))); proposed != len(ls.ending) {
					t.Fatalf("proposed twice: %v", ls.ending)
				}
			},
		})
	})
}
