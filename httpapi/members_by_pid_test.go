package httpapi

import (
	"slices"
	"testing"

	"github.com/kith-go/kith/group"
)

// The members of a group include those that wait to lead.
func TestMembersByPID(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, b *bubble) {
		for _, node := range []string{"bravo", "charlie", "alpha"} {
			must(b.Node(node).Group("db", group.ByPID(1)).Join(t.Context()))(t)
		}

		all := []string{"bravo", "alpha", "charlie"}
		for limit, want := range [][]string{all, all[:1], all[:2], all} {
			if got, _, err := b.client("alpha").Members(t.Context(), "db", limit); err != nil || !slices.Equal(got, want) {
				t.Errorf("limit %d: got %q, %v; want %q", limit, got, err, want)
			}
		}
	})
}
