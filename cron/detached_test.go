package cron_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
)

// runElsewhere leaves the function on one node that does not lead the job, and returns both names.
func (s *site) runElsewhere() (leader, runner string) {
	leader = s.status().Leader
	for _, n := range s.Nodes() {
		if runner == "" && n.Name() != leader {
			runner = n.Name()
		} else {
			n.Unhandle("tick")
		}
	}
	return leader, runner
}

// isolate cuts a node off from the others.
func (s *site) isolate(name string) {
	s.Partition([]string{name}, slices.DeleteFunc(kithtest.Names(3), func(n string) bool { return n == name }))
}

// A call on another node continues, however its leader ends. The next leader starts no call beside
// it, and records its result.
func TestCallOutlivesLeader(t *testing.T) {
	long.Costly(t)
	kill := func(s *site, leader string) { s.Kill(leader) }
	for _, tt := range []struct {
		name    string
		options []cron.Option
		end     func(s *site, leader string)
	}{
		{"Stop", nil, func(s *site, leader string) { s.scheduleOf(leader).Stop() }},
		{"Leave", nil, func(s *site, leader string) { s.Leave(leader) }},
		{"a crash", nil, kill},
		{"a crash, at least once", []cron.Option{cron.AtLeastOnce()}, kill},
		{"a partition", nil, (*site).isolate},
		{"Drain", nil, func(s *site, leader string) {
			began := time.Now()
			s.scheduleOf(leader).Drain(s.t.Context())
			if took := time.Since(began); took > 5*time.Second {
				s.t.Errorf("Drain has waited %v for a call on another node", took)
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &site{jobs: one("@every 20s", tt.options...), take: 50 * time.Second}
			virtual(t, 3, s, func() {
				until("00:00:10")
				leader, runner := s.runElsewhere()
				until("00:00:25")
				tt.end(s, leader)

				until("00:01:12")
				s.Heal()
				until("00:01:18")
				s.want("after the leader has ended", "00:00:20*1")
				s.wantEnded("00:00:20")
				last := s.status().Last
				if last.Result != `"done"` || last.Error != "" || last.Node != runner || last.Ended.Sub(last.Started) < s.take {
					t.Errorf("the last call is %+v", last)
				}

				until("00:01:25")
				s.want("at the next fire time", "00:00:20*1 00:01:20*1")
			})
		})
	}
}

// The leader can read a registration before the node that has written it knows of its success.
func TestDrainDuringRegistration(t *testing.T) {
	s := &site{jobs: one("@every 20s"), take: 10 * time.Second}
	virtual(t, 3, s, func() {
		until("00:00:10")
		leader, runner := s.runElsewhere()
		third := slices.DeleteFunc(kithtest.Names(3), func(n string) bool { return n == leader || n == runner })[0]
		must(s.t, s.Node(third).TransferLeader(s.t.Context(), third))
		s.Network().SetPath(s.Addr(third), s.Addr(runner), memnet.Conditions{Delay: 100 * time.Millisecond})

		until("00:00:20")
		time.Sleep(50 * time.Millisecond)
		s.scheduleOf(leader).Drain(s.t.Context())

		until("00:00:35")
		s.wantEnded("00:00:20")
	})
}

// The result waits while no node has the job, as when the only agent with the crontab restarts.
func TestResultWaitsForLeader(t *testing.T) {
	s := &site{jobs: one("* * * * *")}
	virtual(t, 3, s, func() {
		s.replaceFunction(func(ctx context.Context, m transport.Message) (transport.Message, error) {
			time.Sleep(10 * time.Second)
			if ctx.Err() != nil || len(m.Header) != 2 {
				t.Errorf("the call has ended with %v, and has the header %v", ctx.Err(), m.Header)
			}
			return transport.Message{}, errors.New("no money")
		})
		until("00:00:50")
		leader, _ := s.runElsewhere()
		until("00:01:05")
		for _, schedule := range s.schedules {
			schedule.Stop()
		}

		until("00:01:20")
		s.add(s.Node(leader), "* * * * *")
		until("00:01:25")
		if last := s.status().Last; last.Error != "no money" || last.Ended.IsZero() {
			t.Errorf("the last call is %+v", last)
		}
	})
}

// A call without a leader still ends at its time limit, and with its node. If that is cut off, the
// call ends before another one begins.
func TestDetachedCallEnds(t *testing.T) {
	long.Costly(t)
	for _, tt := range []struct {
		name       string
		option     cron.Option
		end        func(s *site, runner string)
		calls, err string
	}{
		{"the time limit", cron.TimeLimit(15 * time.Second), func(*site, string) {}, "00:01:00*1", "deadline"},
		{"Close", cron.Name("a"), func(s *site, runner string) { s.Node(runner).Close() }, "00:01:00*1", "unknown: "},
		{"a partition", cron.AtLeastOnce(), (*site).isolate, "00:01:00*2", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &site{jobs: one("* * * * *", tt.option), take: 30 * time.Second}
			virtual(t, 3, s, func() {
				until("00:00:50")
				leader, runner := s.runElsewhere()
				until("00:01:03")
				s.scheduleOf(leader).Stop()
				must(s.t, s.Node(leader).Handle("tick", s.tick))
				until("00:01:06")
				tt.end(s, runner)

				until("00:01:25")
				s.Heal()
				until("00:01:58")
				s.want("afterwards", tt.calls)
				if most := s.counted().maxActive; most != 1 {
					t.Errorf("%d calls were active at the same time", most)
				}

				entry, err := s.Node(leader).KV().List(s.t.Context(), cron.Prefix)
				must(s.t, err)
				status := string(entry.Entries[0].Value)
				if !strings.Contains(status, tt.err) || strings.Contains(status, `"error"`) != (tt.err != "") {
					t.Errorf("the status is %s", status)
				}
			})
		})
	}
}

// A call continues when only its connection breaks, and is not repeated beside itself.
func TestCallOutlivesConnection(t *testing.T) {
	long.Test(t)
	s := &site{jobs: one("* * * * *", cron.AtLeastOnce()), take: 40 * time.Second}
	virtual(t, 3, s, func() {
		until("00:00:50")
		leader, runner := s.runElsewhere()
		third := slices.DeleteFunc(kithtest.Names(3), func(n string) bool { return n == leader || n == runner })[0]
		must(s.t, s.Node(third).TransferLeader(s.t.Context(), third))

		until("00:01:03")
		must(s.t, s.Node(leader).Handle("tick", s.tick))
		s.CutBoth(leader, runner)
		until("00:01:50")
		s.want("after the partition", "00:01:00*1")
		if last := s.status().Last; last.Result != `"done"` || last.Node != runner {
			t.Errorf("the last call is %+v", last)
		}
	})
}

// Drain lets a call on its own node finish, unless its context ends first.
func TestDrain(t *testing.T) {
	s := &site{jobs: one("@every 20s"), take: 10 * time.Second}
	virtual(t, 1, s, func() {
		until("00:00:25")
		s.scheduleOf("alpha").Drain(s.t.Context())
		s.wantEnded("00:00:20")
		if st := s.status(); st.Last.Result != `"done"` || st.Next.IsZero() {
			t.Errorf("the status is %+v, %+v", st, st.Last)
		}

		schedule := s.add(s.Node("alpha"), "@every 20s")
		until("00:00:42")
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		schedule.Drain(ctx)

		until("00:01:10")
		s.want("after Drain", "00:00:20*1 00:00:40*1")
		if ended := s.counted().ended; len(ended) != 1 || s.status().Last.Error == "" {
			t.Errorf("these calls have completed: %v", ended)
		}
	})
}
