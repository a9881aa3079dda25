package shard_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/shard"
)

func TestClientWorks(t *testing.T) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		result := make(chan error, 1)
		work := func(id string) *kith.Client {
			client := s.Node("alpha").Client(id, time.Minute)
			t.Cleanup(client.Close)

			s.wg.Go(func() { result <- client.Shards(setName, s.count).Run(t.Context(), echo) })
			s.Await("the client to own half", func() bool { return len(ownedBy(s.status(), "alpha")) == 2 })
			return client
		}

		s.run("bravo", echo)
		s.awaitBalanced(1)
		client := work("first")
		if w := s.status().Workers[1]; w.Node != "alpha" || w.Client != "first" {
			t.Errorf("worker: %+v", w)
		}

		reply, err := s.set("bravo").Call(t.Context(), s.keyOf(ownedBy(s.status(), "alpha")[0]), nil)
		if err != nil || reply.Peer != "alpha" {
			t.Errorf("reply of %q, error %v", reply.Peer, err)
		}

		if err := client.End(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-result; !errors.Is(err, kith.ErrSessionEnded) {
			t.Errorf("after End, Run returned %v", err)
		}
		s.awaitBalanced(1)

		work("second").Close()
		if err := <-result; !errors.Is(err, kith.ErrClosed) {
			t.Errorf("after Close, Run returned %v", err)
		}

		time.Sleep(30 * time.Second)
		if kept := ownedBy(s.status(), "alpha"); len(kept) != 2 {
			t.Errorf("while its session lasts, the client has the shards %v", kept)
		}
		s.awaitBalanced(1)
	})
}

// Run waits only so long for the cluster. The session stays, so nothing else would free the shards.
func TestClientStopsWhileWritesWait(t *testing.T) {
	t.Run("handle", func(t *testing.T) { stopWhileWritesWait(t, context.Background()) })
	t.Run("agent", func(t *testing.T) { stopWhileWritesWait(t, queue.ForRemoteHolder(context.Background())) })
}

func stopWhileWritesWait(t *testing.T, holder context.Context) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		s.run("bravo", echo)
		s.awaitBalanced(1)

		client, result := s.Node("alpha").Client("job", time.Hour), make(chan error, 1)
		ctx, stop := context.WithCancel(holder)
		defer stop()
		s.wg.Go(func() {
			err := client.Shards(setName, s.count).Run(ctx, echo)
			client.Close()
			result <- err
		})
		s.Await("the client to own half", func() bool { return len(ownedBy(s.status(), "alpha")) == 2 })

		s.Partition([]string{"alpha"})
		s.HangDisk("alpha")
		time.Sleep(5 * time.Second)
		stop()
		if err := <-result; err != nil {
			t.Errorf("Run returned %v", err)
		}

		s.Heal()
		s.Await("bravo to own all", func() bool { return len(ownedBy(s.status(), "bravo")) == s.count })
		s.awaitBalanced(1)
	})
}

// The functions of an agent return when its stream breaks, while the client may still be working (S11).
func TestCloseDuringDrainKeepsTheRest(t *testing.T) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		client := s.Node("alpha").Client("job", time.Hour)
		defer client.Close()
		ctx, stop := context.WithCancel(queue.ForRemoteHolder(t.Context()))
		s.wg.Go(func() {
			_ = client.Shards(setName, s.count).Run(ctx, func(ctx context.Context, owned *shard.Shard) error {
				if <-owned.Draining(); owned.Index() == 0 {
					<-client.Context().Done()
				}
				return nil
			})
		})
		s.Await("the client to run all", func() bool { return len(ownedBy(s.status(), "alpha")) == 2 })
		time.Sleep(time.Second)

		stop()
		s.Await("one shard to drain", func() bool { return len(ownedBy(s.status(), "alpha")) == 1 })
		client.Close()
		if time.Sleep(time.Minute); len(ownedBy(s.status(), "alpha")) != 1 {
			t.Error("the other shard was released")
		}
	})
}
