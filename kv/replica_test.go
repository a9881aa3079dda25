package kv_test

import (
	"errors"
	"testing"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

func TestMain(m *testing.M) { leak.Main(m) }

type node = replicatest.Node

func newNode() *node { return replicatest.New(nil).Join() }

// newStore returns a store and its node.
func newStore(t testing.TB) (*kv.Store, *node) {
	n := newNode()
	t.Cleanup(n.Close)
	return n.KV(), n
}

var errInjected = errors.New("injected")
