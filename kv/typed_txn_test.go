package kv_test

import (
	"math"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

func TestTypedTransaction(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	servers, loads := kv.Typed[server](s, "servers/", nil), kv.Typed[float64](s, "loads/", nil)
	alpha := server{"10.0.0.1", 80}

	create := kv.Txn().
		If(servers.IfAbsent("alpha")).
		Then(servers.OpSet("alpha", alpha), loads.OpSet("alpha", 0.5, kv.TTL(time.Minute))).
		Else(servers.OpGet("alpha"), servers.OpGet("bravo"))
	created := must(s.Commit(ctx, create))
	if load := must(loads.Get(ctx, "alpha")); !created.Succeeded || load.Value != 0.5 || load.TTL != time.Minute {
		t.Errorf("got %+v, and the load %+v", created, load)
	}

	again := must(s.Commit(ctx, create))
	if again.Succeeded || must(servers.Value("alpha", again.Results[0])) != alpha {
		t.Errorf("got %+v", again)
	}
	_, err := servers.Value("bravo", again.Results[1])
	wantError(t, err, kv.ErrNotFound, outcome.NotDone, "get")

	_, err = s.Commit(ctx, kv.Txn().Then(servers.OpDelete("alpha"), loads.OpSet("alpha", math.NaN())))
	wantError(t, err, kv.ErrInvalid, outcome.NotDone, "commit")

	remove := kv.Txn().If(loads.IfExists("alpha"), servers.IfRevision("alpha", created.Revision)).Then(servers.OpDelete("alpha"))
	if first, second := must(s.Commit(ctx, remove)), must(s.Commit(ctx, remove)); !first.Succeeded || second.Failed.Index != 1 {
		t.Errorf("got %+v, then %+v", first, second)
	}
}
