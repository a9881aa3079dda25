package cron_test

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/peers"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A leader that stops while it waits for the function leaves the fire time to the next one.
func TestStopBeforeCall(t *testing.T) {
	long.Test(t)
	s := &site{jobs: one("*/2 * * * *")}
	virtual(t, 3, s, func() {
		for _, n := range s.Nodes() {
			n.Unhandle("tick")
		}
		until("00:02:05")
		s.scheduleOf(s.status().Leader).Stop()
		until("00:02:10")
		s.replaceFunction(s.tick)
		until("00:02:50")
		s.want("with the function", "00:02:00*1")
	})
}

// A node that was removed and returns as a new member makes calls again.
func TestCronAfterReturn(t *testing.T) {
	long.Test(t)
	s := &site{jobs: one("@every 10s")}
	virtual(t, 4, s, func() {
		alpha := s.Node("alpha")
		until("00:00:15")
		for _, schedule := range s.schedules {
			schedule.Stop()
		}
		s.Leave("delta")
		must(s.t, alpha.EditPeers(s.t.Context(), func(list *peers.Peers) error { return list.Remove("delta") }))

		until("00:00:30")
		delta := s.Restart("delta")
		s.join(delta)
		s.Await("delta learns of its removal", func() bool { return errors.Is(delta.Ready(s.t.Context()), kith.ErrRemoved) })
		time.Sleep(time.Minute)

		before := len(s.counted().ended)
		must(s.t, alpha.EditPeers(s.t.Context(), func(list *peers.Peers) error { return list.Add(delta.Self()) }))
		s.Await("delta makes calls", func() bool { return len(s.counted().ended) > before+2 })
	})
}

// A leader continues with the status that a node of 0.3.0 has left, which has neither padding nor a
// list of unfinished calls.
func TestStatusOfEarlierRelease(t *testing.T) {
	const running = `{"name":"a","schedule":"*/2 * * * *","func":"tick","leader":"old","next":"2000-01-01T00:04:00Z",` +
		`"claimed":"2000-01-01T00:02:00Z","last":{"fire_time":"2000-01-01T00:02:00Z","started":"2000-01-01T00:02:00Z"}}`
	const fresh = `{"name":"a","schedule":"*/2 * * * *","func":"tick","leader":"old","next":"2000-01-01T00:02:00Z",` +
		`"claimed":"2000-01-01T00:00:00Z"}`
	for _, tt := range []struct {
		name, status string
		option       cron.Option
		full         bool
		want         string
	}{
		{"during a call", running, cron.Name("a"), false, "00:04:00*1"},
		{"during an at-least-once call", running, cron.AtLeastOnce(), false, "00:02:00*1 00:04:00*1"},
		{"before a missed fire time", fresh, cron.Name("a"), false, "00:02:00*1 00:04:00*1"},
		{"with no room to grow", fresh, cron.Name("a"), true, "00:02:00*1 00:04:00*1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &site{jobs: one("@yearly", cron.Name("other"))}
			virtual(t, 1, s, func() {
				n := s.Node("alpha")
				until("00:02:30")
				_, err := n.KV().Set(s.t.Context(), cron.Prefix+"a", []byte(tt.status))
				must(s.t, err)
				if tt.full {
					s.setLimits(kith.Limits{StateBytes: 1024})
				}

				s.add(n, "*/2 * * * *", cron.Name("a"), tt.option)
				until("00:04:30")
				s.want("after the takeover", tt.want)

				// Those nodes decode the value as a Status, and need these fields.
				entry, err := n.KV().Get(s.t.Context(), cron.Prefix+"a")
				must(s.t, err)
				var got cron.Status
				must(s.t, json.Unmarshal(entry.Value, &got))
				if got.Schedule != "*/2 * * * *" || got.Claimed.Minute() != 4 || got.Next.Minute() != 6 {
					t.Errorf("the status is %s", entry.Value)
				}
			})
		})
	}
}

// add adds another job to a node.
func (s *site) add(n *kith.Node, schedule string, options ...cron.Option) *cron.Schedule {
	s.t.Helper()
	added, err := one(schedule, options...)(n)
	must(s.t, err)
	s.schedules = append(s.schedules, added)
	return added
}
