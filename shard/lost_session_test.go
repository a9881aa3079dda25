package shard_test

import (
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard"
)

// A busy node ends a session that it has failed to renew, and takes long to join again.
func TestOwnersThatEndTheirSessionsMakeNoSuspect(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			set := s.AddObserver(name).Shards(setName, s.count)
			s.wg.Go(func() { _ = set.Run(t.Context(), echo) })
		}
		s.AddObserver("witness")
		s.Await("all workers", func() bool { return len(s.status().Workers) == 5 })
		time.Sleep(5 * time.Second)

		var owners []string
		for range 3 {
			owner := s.status().Shards[0].Owner
			owners = append(owners, owner)
			sys := s.Node(owner).Sys()
			session, err := sys.Session(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			s.SetSchedulingDelay(owner, 10*time.Second)
			s.wg.Go(func() {
				_, _ = sys.Propose(t.Context(), &statepb.Command{Op: &statepb.Command_EndSession{EndSession: &statepb.EndSession{Session: session.ID}}})
			})
			time.Sleep(time.Second)
		}
		if st := s.status(); slices.ContainsFunc(st.Shards, func(i shard.Info) bool { return i.Suspect }) {
			t.Errorf("after %v: %+v", owners, st.Shards)
		}
		s.Heal()
	})
}
