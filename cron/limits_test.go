package cron_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

func (s *site) setLimits(l kith.Limits) {
	s.t.Helper()
	must(s.t, s.Nodes()[0].SetLimits(s.t.Context(), l))
}

// noJobs is the job of a site that adds its jobs later. It opens no session.
func noJobs(n *kith.Node) (*cron.Schedule, error) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return cron.Add(ctx, n, "@yearly", "tick", nil)
}

// useUpSessions leaves no session for nodes that have none yet.
func (s *site) useUpSessions() {
	s.t.Helper()
	s.setLimits(kith.Limits{Sessions: 1})
	_, _ = s.Nodes()[0].Sys().ClientSession(s.t.Context(), "user", time.Hour) // refused if a node has one
}

// useUpSlots leaves no room for further locks and members of groups.
func (s *site) useUpSlots() {
	s.t.Helper()
	s.setLimits(kith.Limits{StateBytes: 1 << 20})
	s.fillWithSlots()
}

// fillWithSlots fills the quota of sessions and slots. It takes a node to fill the part of nodes.
func (s *site) fillWithSlots() {
	s.t.Helper()
	for i, size := 0, 1<<18; size > 0; i++ {
		ballast := s.Nodes()[len(s.Nodes())-1].Group(fmt.Sprint("b", i))
		if _, err := ballast.Join(s.t.Context(), group.Data(make([]byte, size))); errors.Is(err, kv.ErrQuota) {
			size /= 4
		} else {
			must(s.t, err)
		}
	}
}

// Each fire time gets one call at every limit, whether that is reached before or after the job is
// added, and while its leader is replaced.
func TestLimitsReached(t *testing.T) {
	long.Costly(t)
	limit := func(l kith.Limits) func(*site) { return func(s *site) { s.setLimits(l) } }
	for name, reach := range map[string]func(*site){
		"state_bytes": func(s *site) {
			_, err := s.Nodes()[0].KV().Set(s.t.Context(), "user", make([]byte, 2000))
			must(s.t, err)
			s.setLimits(kith.Limits{StateBytes: 1024})
		},
		"smallest": limit(kith.Limits{KeyBytes: 64, ValueBytes: 1024, TxnOps: 1, HistoryEvents: 1, HistoryBytes: 1, QueueSlots: 1, Events: 1}),
		"sessions": (*site).useUpSessions,
		"slots":    (*site).useUpSlots,
	} {
		for _, when := range []string{"before", "after"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				s := &site{jobs: noJobs}
				virtual(t, 3, s, func() {
					if when == "before" {
						reach(s)
					}
					until("00:00:41")
					s.jobs = one("@every 20s")
					for _, n := range s.Nodes() {
						s.add(n, "@every 20s")
					}
					until("00:00:45")
					if when == "after" {
						reach(s)
					}

					for i, n := range s.Nodes() {
						until(fmt.Sprintf("00:01:%02d", 5+20*i))
						s.Kill(n.Name())
						s.join(s.Restart(n.Name()))
					}
					until("00:02:10")
					s.want("at the limit", "00:01:00*1 00:01:20*1 00:01:40*1 00:02:00*1")
				})
			})
		}
	}
}

// A long error fits the smallest limit on values, and the room that the job has at the quota.
func TestLongErrorAtLimits(t *testing.T) {
	for _, limits := range []kith.Limits{{ValueBytes: 1024}, {StateBytes: 1024}} {
		s := &site{jobs: one("* * * * *")}
		virtual(t, 1, s, func() {
			s.replaceFunction(func(context.Context, transport.Message) (transport.Message, error) {
				return transport.Message{}, errors.New("out of order" + strings.Repeat("<", 4000))
			})
			until("00:00:30")
			s.setLimits(limits)
			until("00:03:30")
			if last := s.status().Last; last == nil || last.FireTime.Minute() != 3 || !strings.Contains(last.Error, "out of order") {
				t.Errorf("with %+v, the last call is %+v", limits, last)
			}
		})
	}
}

// What a limit prevents is a problem of the schedule, until the limit is raised.
func TestLimitProblems(t *testing.T) {
	for _, tt := range []struct {
		name   string
		limits kith.Limits
		words  string
	}{
		{"no room", kith.Limits{StateBytes: 1024}, "runs, but cannot catch up"},
		{"no room and no session", kith.Limits{StateBytes: 1024, Sessions: 1}, "is not scheduled: no session"},
		{"a long name", kith.Limits{KeyBytes: 64}, "key_bytes"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &site{jobs: noJobs}
			virtual(t, 1, s, func() {
				s.useUpSessions()
				s.setLimits(tt.limits)
				schedule := s.add(s.Node("alpha"), "* * * * *", cron.Name(strings.Repeat("n", 70)))
				until("00:00:30")
				if !slices.ContainsFunc(schedule.Problems(), func(p string) bool { return strings.Contains(p, tt.words) }) {
					t.Errorf("the problems are %q", schedule.Problems())
				}

				s.setLimits(kith.Limits{})
				until("00:01:30")
				s.want("without the limit", "00:01:00*1")
				if problems := schedule.Problems(); len(problems) > 0 {
					t.Errorf("without the limit, the problems are %q", problems)
				}
			})
		})
	}
}

// Calls of nodes without a session do not overlap, neither with each other nor with those of a
// leader that appears, and are repeated if they must be.
func TestStandIn(t *testing.T) {
	long.Costly(t)
	for _, tt := range []struct {
		name  string
		event func(s *site)
		want  string
	}{
		{"a long call", func(*site) {}, "00:01:00*1 00:03:00*1"},
		{"the limit is raised", func(s *site) { s.setLimits(kith.Limits{}) }, "00:01:00*1 00:03:00*1"},
		{"it is killed", func(s *site) { s.Kill(s.status().Leader) }, "00:01:00*2 00:03:00*1"},
		{"it is cut off", func(s *site) {
			leader := s.status().Leader
			for _, n := range s.Nodes() {
				if n.Name() != leader {
					s.CutBoth(leader, n.Name())
				}
			}
		}, "00:01:00*2 00:03:00*1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &site{jobs: noJobs, take: 70 * time.Second}
			virtual(t, 3, s, func() {
				s.useUpSessions()
				for _, n := range s.Nodes() {
					s.add(n, "* * * * *", cron.AtLeastOnce())
				}
				until("00:01:15")
				tt.event(s)
				until("00:03:30")

				s.want("without sessions", tt.want)
				s.wantEnded("00:01:00")
				if most := s.counted().maxActive; most != 1 {
					t.Errorf("%d calls were active at the same time", most)
				}
			})
		})
	}
}

// slowNode delays its jobs between reading and writing their status, when they ask for its name.
type slowNode struct {
	*kith.Node
	delay time.Duration
}

func (n slowNode) Name() string {
	time.Sleep(n.delay)
	return n.Node.Name()
}

// A leader that appears at a fire time does not repeat the call of a stand-in, nor the reverse. The
// stand-in has read the status at the fire time, and writes it 200 ms later.
func TestStandInMeetsLeader(t *testing.T) {
	long.Costly(t)
	for name, leader := range map[string]struct{ joins, delay time.Duration }{
		"the leader writes first":           {100 * time.Millisecond, 0},
		"the leader overwrites the claim":   {100 * time.Millisecond, 300 * time.Millisecond},
		"the leader joins during the call":  {300 * time.Millisecond, 0},
		"the leader joins before the claim": {-100 * time.Millisecond, 400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			s := &site{jobs: noJobs, take: time.Second}
			virtual(t, 3, s, func() {
				add := func(name string, delay time.Duration) {
					schedule, err := cron.Add(s.t.Context(), slowNode{s.Node(name), delay}, "* * * * *", "tick", nil)
					must(s.t, err)
					s.schedules = append(s.schedules, schedule)
				}

				// Only alpha has a session.
				_, err := s.Node("alpha").KV().Set(s.t.Context(), "session", nil, kv.Ephemeral())
				must(s.t, err)
				s.useUpSessions()
				add("bravo", 200*time.Millisecond)

				until("00:00:59")
				time.Sleep(time.Second + leader.joins)
				add("alpha", leader.delay)
				until("00:01:30")
				s.want("with both", "00:01:00*1")
				s.wantEnded("00:01:00")
			})
		})
	}
}
