package sim

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/membership"
)

// AwaitView waits until the members that node sees satisfy ok.
func AwaitView(t *testing.T, node *kith.Node, what string, ok func(membership.View) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for view, err := range node.WatchMembers(ctx) {
		if err != nil {
			t.Fatalf("%s, no %s: %v", node.Name(), what, err)
		}
		if ok(view) {
			return
		}
	}
	t.Fatalf("%s: timeout waiting for %s\nmembers: %+v\nproblems: %q", node.Name(), what, node.Members(), node.Status().Problems)
}

// FindMember returns the member called name as node sees it.
func FindMember(node *kith.Node, name string) membership.Member {
	m, _ := membership.View{Members: node.Members()}.Find(name)
	return m
}
