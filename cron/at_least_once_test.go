package cron_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

// scheduleOf returns the first schedule of a node.
func (s *site) scheduleOf(name string) *cron.Schedule {
	return s.schedules[slices.Index(kithtest.Names(5), name)]
}

// wantEnded checks that the function has completed for the fire times of the first day.
func (s *site) wantEnded(clocks ...string) {
	s.t.Helper()
	for _, clock := range clocks {
		if s.counted().ended["{} 2000-01-01T"+clock+"Z"] == 0 {
			s.t.Errorf("the call of %s has not completed; the calls were %s", clock, s.calls())
		}
	}
}

// An interrupted call is repeated, however its leader ends and however old its fire time is.
func TestAtLeastOnce(t *testing.T) {
	long.Costly(t)
	kill := func(s *site, leader string) { s.Kill(leader) }
	for _, tt := range []struct {
		name, schedule string
		option         cron.Option
		end            func(s *site, leader string)
		want           []string
	}{
		{"older than CatchUp", "1 0 * * *", cron.CatchUp(time.Minute), kill, nil},
		{"after a skipped fire time", "* * * * *", nil, kill, nil},
		{"two calls with Overlap", "* * * * *", cron.Overlap(), kill, []string{"00:02:00"}},
		{"late in the time limit", "1 0 * * *", cron.TimeLimit(90 * time.Second), kill, nil},
		{"Leave", "1 0 * * *", nil, func(s *site, leader string) { s.Leave(leader) }, nil},
		{"Close", "1 0 * * *", nil, func(s *site, leader string) { s.Node(leader).Close() }, nil},
		{"Stop", "1 0 * * *", nil, func(s *site, leader string) { s.scheduleOf(leader).Stop() }, nil},
		{"a partition", "1 0 * * *", nil, func(s *site, leader string) {
			s.Partition([]string{leader}, slices.DeleteFunc(kithtest.Names(3), func(n string) bool { return n == leader }))
		}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			options := []cron.Option{cron.AtLeastOnce()}
			if tt.option != nil {
				options = append(options, tt.option)
			}
			s := &site{jobs: one(tt.schedule, options...), take: 80 * time.Second}
			virtual(t, 3, s, func() {
				until("00:02:10")
				tt.end(s, s.status().Leader)
				until("00:03:45")
				s.wantEnded(append(tt.want, "00:01:00")...)
			})
		})
	}
}

// A fire time that was missed waits for the call that is repeated, and is not skipped.
func TestAtLeastOnceAfterOutage(t *testing.T) {
	s := &site{jobs: one("*/5 * * * *", cron.AtLeastOnce()), take: time.Minute}
	virtual(t, 1, s, func() {
		until("00:05:30")
		s.Kill("alpha")
		until("00:11:00")
		s.join(s.Restart("alpha"))
		until("00:14:00")
		s.want("after the outage", "00:05:00*2 00:10:00*1")
		if most := s.counted().maxActive; most != 1 {
			t.Errorf("%d calls were active at the same time", most)
		}
	})
}

// A call is repeated if the program behind the handler has failed, also if that returns late. The
// results of the function itself are final.
func TestAtLeastOnceResults(t *testing.T) {
	gone := errors.Join(errors.New("the program has disconnected"), kith.ErrUnknown)
	for _, tt := range []struct {
		name    string
		handler func(ctx context.Context, attempt int32) error
		want    int32
		err     string
	}{
		{"the program returns after two minutes", func(_ context.Context, attempt int32) error {
			if attempt == 1 {
				return gone
			} else if attempt < 120 {
				return transport.ErrNoHandler
			}
			return nil
		}, 120, ""},
		{"the program fails every time", func(context.Context, int32) error { return gone }, 11, "disconnected"},
		{"an error", func(context.Context, int32) error { return errors.New("no money") }, 1, "no money"},
		{"a panic", func(context.Context, int32) error { panic("on purpose") }, 1, "panic"},
		{"the time limit", func(ctx context.Context, _ int32) error { <-ctx.Done(); return ctx.Err() }, 1, "timed out"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &site{jobs: one("1 0 * * *", cron.AtLeastOnce(), cron.TimeLimit(10*time.Second))}
			virtual(t, 1, s, func() {
				var attempts atomic.Int32
				s.replaceFunction(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
					return transport.Message{}, tt.handler(ctx, attempts.Add(1))
				})
				until("00:04:00")

				last := s.status().Last
				if attempts.Load() != tt.want || last.Running() || !strings.Contains(last.Error, tt.err) || (tt.err == "") != (last.Error == "") {
					t.Errorf("%d attempts, want %d; the last call is %+v", attempts.Load(), tt.want, last)
				}
			})
		})
	}
}

// replaceFunction makes all nodes handle the calls with fn.
func (s *site) replaceFunction(fn transport.Handler) {
	s.t.Helper()
	for _, n := range s.Nodes() {
		n.Unhandle("tick")
		if err := n.Handle("tick", fn); err != nil {
			s.t.Fatal(err)
		}
	}
}
