package shard

import (
	"testing"

	"github.com/kith-go/kith/internal/testutil/replicatest"
)

// A key that was deleted before the watch took its snapshot appears in no change.
func TestOwnerReadsAllCallsAfterSync(t *testing.T) {
	node := replicatest.New(nil).Join()
	var index keyIndex
	wake := index[0].open()
	<-wake

	done := make(chan error)
	go func() { done <- index.follow(node.Context(), node.KV(), "targets/") }()
	<-wake
	if changed := index[0].takeChanged(map[string]*keyCall{"gone": nil}); !changed["gone"] {
		t.Errorf("the owner reads %v", changed)
	}

	node.Close()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
