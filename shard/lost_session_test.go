package shard_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
)

// A node that is cut off or removed never sees its slots leave their queues. Its Leave must wait for
// the functions of its shards, and not for those slots.
func TestLeaveAfterLostSession(t *testing.T) {
	const (
		drainTimeout = time.Minute
		laterSteps   = 13 * time.Second // see Node.Leave
	)

	losses := map[string]func(s *service){
		"cut off": func(s *service) { s.Partition([]string{"alpha"}) },
		"removed": func(s *service) {
			list := s.Peers()
			if err := list.Remove("alpha"); err != nil {
				s.t.Fatal(err)
			}
			s.SetPeers(list)
		},
	}

	for name, lose := range losses {
		for _, work := range []time.Duration{0, drainTimeout / 2} {
			t.Run(fmt.Sprintf("%s with %v of work", name, work), func(t *testing.T) {
				log := new(process.Output)
				options := kithtest.Options{
					Logger:    slog.New(slog.NewTextHandler(log, nil)),
					Configure: func(_ string, cfg *kith.Config) { cfg.DrainTimeout = drainTimeout },
				}

				withOptions(t, 3, 4, options, func(t *testing.T, s *service) {
					leaving, beginLeaving := context.WithCancel(t.Context())
					defer beginLeaving()
					alpha := s.Node("alpha")
					s.runOn(alpha, func(ctx context.Context, _ *shard.Shard) error {
						if <-ctx.Done(); work > 0 {
							<-leaving.Done()
							time.Sleep(work)
						}
						return nil
					}, shard.DrainTimeout(time.Second))
					s.awaitBalanced(1)

					lose(s)
					s.Await("alpha to lose its shards", func() bool { return s.running() == 0 })

					began := time.Now()
					beginLeaving()
					if err := alpha.Leave(t.Context()); err != nil {
						t.Error(err)
					}
					if took := time.Since(began); took < work || took > work+laterSteps {
						t.Errorf("Leave took %v", took)
					}
					if log.Contains("leaving before all work has stopped") {
						t.Errorf("Leave warns of work that has stopped:\n%s", log)
					}
				})
			})
		}
	}
}
