//lint:file-ignore SA1019 This file tests the deprecated names.

package group_test

import (
	"context"
	"errors"
	"testing"

	"github.com/kith-go/kith/group"
)

func TestDeprecatedSeat(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		g := w.nodes[1].Group("db")
		var second *group.Seat

		err := w.nodes[0].Group("db").Lead(t.Context(), 1, func(ctx context.Context) (err error) {
			if second, err = g.Join(ctx); err != nil {
				return err
			}
			members, err := g.Members(ctx)
			if err != nil || group.SeatOf(ctx).Index() != 0 || second.Index() != 1 || members[1].Index != 1 {
				t.Errorf("got %v, %v", members, err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		if err := g.Break(t.Context(), second.Token()); err != nil {
			t.Fatal(err)
		}
		<-second.Context().Done()
		if cause := context.Cause(second.Context()); cause != group.ErrBroken {
			t.Errorf("the cause is %v", cause)
		}
		if err := g.Break(t.Context(), second.Token()+100); !errors.Is(err, group.ErrNoSeat) {
			t.Errorf("with an unknown token: %v", err)
		}
	})
}
