package group_test

import (
	"errors"
	"testing"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
)

func TestTokensGrowByPID(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, w *testCluster) {
		byPID := func(i int) *group.Group { return w.nodes[i].Group("g", group.ByPID(1)) }
		bravo, charlie, alpha := join(t, byPID(1)), join(t, byPID(2)), join(t, byPID(0))
		waited, fence := charlie.Token(), kv.IfHeld(charlie)

		leave(t, bravo)
		if err := alpha.Wait(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		end(w.nodes[0]) // its token outlasts its membership
		token := charlie.Token()
		if !(bravo.Token() < alpha.Token() && alpha.Token() < token) {
			t.Errorf("the tokens are %d, %d and %d", bravo.Token(), alpha.Token(), token)
		}

		view, err := byPID(1).Explain(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, either := range []uint64{waited, token} {
			if m, _ := view.Find(either); m.Name != "charlie" || m.Token != token {
				t.Errorf("the token %d finds %v", either, m)
			}
		}
		if _, err := kv.NewStore(w.nodes[2]).Set(t.Context(), "k", nil, fence, kv.IfHeld(charlie)); err != nil {
			t.Errorf("the fences from before and after: %v", err)
		}

		if err := byPID(1).Revoke(t.Context(), token); err != nil {
			t.Fatal(err)
		}
		<-charlie.Context().Done()
		leave(t, charlie)
		if _, err := byPID(1).Leader(t.Context()); !errors.Is(err, group.ErrNoMember) {
			t.Errorf("after the last member: %v", err)
		}
	})
}
