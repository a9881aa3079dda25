package cron_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// Each case calls use with a context that ends when ctx does, or soon after.
func TestEndOfContext(t *testing.T) {
	for name, tt := range map[string]struct {
		with     func(ctx context.Context, n *kith.Node, use func(context.Context) error)
		finishes bool
	}{
		"a signal": {func(ctx context.Context, _ *kith.Node, use func(context.Context) error) { use(ctx) }, true},
		"Lead": {func(ctx context.Context, n *kith.Node, use func(context.Context) error) {
			n.Group("g").Lead(ctx, 1, use)
		}, false},
		"a child of a lock": {func(ctx context.Context, n *kith.Node, use func(context.Context) error) {
			if held, err := n.Lock("l").Acquire(ctx); err == nil {
				context.AfterFunc(ctx, func() { held.Release(context.Background()) })
				child, cancel := context.WithTimeout(held.Context(), time.Hour)
				defer cancel()
				use(child)
			}
		}, false},
		"a shard": {func(ctx context.Context, n *kith.Node, use func(context.Context) error) {
			n.Shards("s", 1, shard.DrainTimeout(time.Second)).Run(ctx, func(ctx context.Context, _ *shard.Shard) error { return use(ctx) })
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := &site{jobs: one("@yearly"), take: 15 * time.Second}
			virtual(t, 1, s, func() {
				ctx, cancel := context.WithCancel(s.t.Context())
				defer cancel()
				n := s.Node("alpha")
				go tt.with(ctx, n, func(ctx context.Context) error {
					_, err := cron.Add(ctx, n, "@every 30s", "tick", nil)
					<-ctx.Done()
					return err
				})

				until("00:00:31")
				cancel()
				until("00:01:10")
				s.want("after the end of the context", "00:00:30*1")
				if ended := s.counted().ended; (len(ended) == 1) != tt.finishes {
					t.Errorf("these calls have completed: %v", ended)
				}
			})
		})
	}
}

// Two leaders drain, one right after the other, while several fire times pass.
func TestOverlapLosesNoFireTimeInDrain(t *testing.T) {
	for name, option := range map[string]cron.Option{"at most once": nil, "at least once": cron.AtLeastOnce()} {
		t.Run(name, func(t *testing.T) {
			s := &site{jobs: one("@every 2s", cron.Overlap(), option), take: 9 * time.Second}
			virtual(t, 3, s, func() {
				until("00:00:21")
				for range 2 {
					s.scheduleOf(s.status().Leader).Drain(s.t.Context())
					time.Sleep(100 * time.Millisecond)
				}

				until("00:00:59")
				var want []string
				for second := 20; second < 60; second += 2 {
					want = append(want, fmt.Sprintf("00:00:%d*1", second))
				}
				if calls := s.calls(); !strings.HasSuffix(calls, strings.Join(want, " ")) || s.status().Missed.Second() >= 20 {
					t.Errorf("the calls were %s, and the status is %+v", calls, s.status())
				}
			})
		})
	}
}

// Only the fire times of the drain are owed. Of those in the outage after it, only the latest is.
func TestOutageAfterDrain(t *testing.T) {
	s := &site{jobs: one("@every 10s", cron.Overlap()), take: 25 * time.Second}
	virtual(t, 1, s, func() {
		until("00:00:11")
		s.scheduleOf("alpha").Drain(s.t.Context())

		until("00:01:15")
		s.add(s.Node("alpha"), "@every 10s", cron.Overlap())
		until("00:01:19")
		s.want("after the outage", "00:00:10*1 00:00:20*1 00:00:30*1 00:01:10*1")
		if missed := s.status().Missed; missed.Second() != 40 {
			t.Errorf("the first missed fire time is %v", missed)
		}
	})
}

func TestFailureGoesToLogOfNode(t *testing.T) {
	log := new(process.Output)
	kithtest.Virtual(t, 1, kithtest.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}, func(t *testing.T, c *kithtest.Cluster) {
		n := c.Node("alpha")
		must(t, n.Handle("report", func(context.Context, transport.Message) (transport.Message, error) {
			return transport.Message{}, errors.New("no paper")
		}))
		schedule, err := cron.Add(t.Context(), n, "@every 10s", "report", nil)
		must(t, err)
		defer schedule.Stop()

		c.Await("the log has the error", func() bool { return log.Contains("scheduled call failed") && log.Contains("no paper") })
	})
}
