package shard_test

import (
	"context"
	"sync"
	"testing"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

func TestCheckupNamesBusiestShard(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		set := node.Shards("rooms", 4)

		var worker sync.WaitGroup
		t.Cleanup(worker.Wait)
		worker.Go(func() {
			set.Run(t.Context(), func(ctx context.Context, s *shard.Shard) error {
				s.Handle(func(context.Context, transport.Message) (transport.Message, error) { return transport.Message{}, nil })
				<-s.Draining()
				return nil
			})
		})

		for i := range 400 {
			if _, err := set.At(min(i, 3)).Call(t.Context(), "", nil); err != nil {
				t.Fatal(err)
			}
		}
		if top := node.Checkup(t.Context()).Load.Usage.Shards; len(top) == 0 || top[0].Name != "rooms/3" {
			t.Errorf("the busiest shards are %v", top)
		}
	})
}
