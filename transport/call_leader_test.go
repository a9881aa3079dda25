package transport

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// leaderConfig names a leader for all groups, and counts how often the cluster is asked.
func leaderConfig(leader string, leads *atomic.Bool, reads *atomic.Int32) Config {
	return Config{
		Leader:      func(context.Context, string) (string, error) { reads.Add(1); return "bravo", nil },
		KnownLeader: func(string) string { return leader },
		Leads:       func(string) bool { return leads.Load() },
	}
}

// TestLeaderCallNeedsAbility: an older release would ignore the flag, and run the request.
func TestLeaderCallNeedsAbility(t *testing.T) {
	var reads atomic.Int32
	runVirtual(t, leaderConfig("bravo", new(atomic.Bool), &reads), func(t *testing.T, h *harness) {
		call := func() { go h.Call(t.Context(), "work", nil, LeaderOf("db"), FailFast()) }
		expect := func(when, group string, wantReads int32) head {
			t.Helper()
			got := h.lastRequest("work")
			if named := got.cutLeaderOf(); named != group || got.header() != nil || reads.Swap(0) != wantReads {
				t.Errorf("%s: got the group %q and %v; want %q after %d reads", when, named, got.header(), group, wantReads)
			}
			return got
		}

		call()
		expect("without the ability", "", 1)

		h.dialed = h.engine.open(Remote{Name: "bravo", Dialed: true, Abilities: checksLead})
		call()
		request := expect("with the ability", "db", 0)
		h.dialed.deliver(kindError, request.id, uint32(statusNoHandler), "")
		expect("after a refusal", "", 1)
	})
}

// TestLeadIsCheckedAtStart: the lead ends while a request waits for its handler.
func TestLeadIsCheckedAtStart(t *testing.T) {
	var leads atomic.Bool
	var reads, calls atomic.Int32
	runVirtual(t, leaderConfig("alpha", &leads, &reads), func(t *testing.T, h *harness) {
		release := make(chan struct{})
		h.mustHandle("work", func(_ context.Context, r Message) (Message, error) {
			if calls.Add(1); r.Header != nil {
				t.Errorf("the handler sees the header %v", r.Header)
			}
			<-release
			return Message{}, nil
		}, Concurrency(1))

		leads.Store(true)
		client := h.engine.open(Remote{})
		client.callPlain(1, "work", Header{leaderHeader: "db"})
		client.callPlain(2, "work", Header{leaderHeader: "db"})
		leads.Store(false)
		close(release)
		synctest.Wait()

		client.expectSubjects(t, plainOK)
		h.dialed.deliver(kindReply, h.lastRequest(subjectRouted).id, 0, "")
		client.expectSubjects(t, plainOK)
		if calls.Load() != 1 || reads.Load() != 1 {
			t.Errorf("%d calls of the handler and %d reads, want one of each", calls.Load(), reads.Load())
		}
	})
}

// TestFormerLeaderRoutesPastItsStuckHandler: a connection does not keep choosing this node.
func TestFormerLeaderRoutesPastItsStuckHandler(t *testing.T) {
	var leads atomic.Bool
	config := leaderConfig("", &leads, new(atomic.Int32))
	config.KnownLeader = func(group string) string {
		if group == "db" && leads.Load() {
			return "alpha"
		}
		return "bravo"
	}

	runVirtual(t, config, func(t *testing.T, h *harness) {
		h.mustHandle("work", func(ctx context.Context, _ Message) (Message, error) {
			<-ctx.Done()
			return Message{}, nil
		}, Concurrency(1))

		leads.Store(true)
		client := h.engine.open(Remote{})
		client.callPlain(1, "work", Header{leaderHeader: "db"})
		client.callPlain(2, "work", Header{leaderHeader: "mail"})
		h.lastRequest(subjectRouted)

		leads.Store(false)
		time.Sleep(time.Millisecond)
		client.callPlain(3, "work", Header{leaderHeader: "db"})
		h.lastRequest(subjectRouted)
	})
}

// TestLeaderCallReportsWhatTookItsTime: the deadline passes during a lookup, after others have found no leader.
func TestLeaderCallReportsWhatTookItsTime(t *testing.T) {
	noLeader, noAnswer := notDone(ErrUnreachable, "no leader"), notDone(outcome.ErrNoQuorum, "no answer")

	for answersFor, want := range map[time.Duration]error{950 * time.Millisecond: ErrUnreachable, 100 * time.Millisecond: outcome.ErrNoQuorum} {
		var began time.Time
		config := Config{Leader: func(ctx context.Context, _ string) (string, error) {
			if time.Since(began) < answersFor {
				return "", noLeader
			}
			<-ctx.Done()
			return "", noAnswer
		}}

		runVirtual(t, config, func(t *testing.T, h *harness) {
			began = time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()

			if _, err := h.Call(ctx, "work", nil, LeaderOf("db")); !errors.Is(err, want) {
				t.Errorf("the cluster answers for %v: got %v, want %v", answersFor, err, want)
			}
		})
	}
}
