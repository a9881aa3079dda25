package shard_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// Each byte of a body is the next shard to call.
func TestShardsThatCallEachOtherDrainAtOnce(t *testing.T) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		relay := func(set *shard.Set) function {
			return handling(func(ctx context.Context, r transport.Message) (transport.Message, error) {
				if len(r.Header) > 0 {
					t.Errorf("the handler got the header %v", r.Header)
				}
				if time.Sleep(30 * time.Millisecond); len(r.Body) == 0 {
					return transport.Message{}, nil
				}
				return set.At(int(r.Body[0])).Call(ctx, "", r.Body[1:])
			})
		}
		stop := s.run("alpha", relay(s.set("alpha")))
		s.run("bravo", relay(s.set("bravo")))
		s.awaitBalanced(2)

		var calling sync.WaitGroup
		defer calling.Wait()
		for i := range byte(16) {
			calling.Go(func() {
				time.Sleep(time.Duration(i) * 7 * time.Millisecond)
				for range 10 {
					if _, err := s.set("bravo").At(int(i/4)).Call(within(t, time.Second), "", []byte{i % 4, i / 4, i % 4}); err != nil {
						t.Error(err)
					}
				}
			})
		}

		time.Sleep(200 * time.Millisecond)
		began := time.Now()
		if err := stop(); err != nil || time.Since(began) > 500*time.Millisecond {
			t.Errorf("Run returned %v after %v", err, time.Since(began))
		}
	})
}
