//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

const (
	tenants      = "demo/tenants" // the set of shards that all replicas share
	tenantShards = 24
)

// serveTenants runs in each replica. The owner of a tenant counts its visits, with fenced writes.
func serveTenants(ctx context.Context, node *kith.Node, web *forward.Handler) {
	visits := kv.Typed[int](node.KV(), "demo/visits/", nil)

	err := node.Shards(tenants, tenantShards).Run(ctx, func(ctx context.Context, s *shard.Shard) error {
		s.Handle(transport.TypedHandler(func(ctx context.Context, more int) (int, error) {
			tenant := transport.MessageOf(ctx).Subject
			total, _, err := visits.Update(ctx, tenant, func(n int) (int, error) { return n + more, nil }, kv.IfHeld(s))
			return total, err
		}))
		return web.Serve(ctx, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, node.Name()) }))
	})
	slog.Info("this replica has no more shards", "error", err)
}

// awaitShards waits until the running replicas have equal shares, and returns the set.
func (c *cluster) awaitShards(ctx context.Context) (set client.ShardSet, err error) {
	err = c.await(ctx, "the shards are spread evenly", func() bool {
		var failure error
		set, failure = c.any("").api.ShardSet(ctx, tenants)
		for name := range c.running {
			if len(set.Owners[name]) != tenantShards/len(c.running) {
				return false
			}
		}
		return failure == nil
	})
	return set, err
}

// describeShares returns the number of shards of each node, such as "alpha 12, bravo 12".
func describeShares(set client.ShardSet) string {
	var shares []string
	for _, name := range slices.Sorted(maps.Keys(set.Owners)) {
		shares = append(shares, fmt.Sprint(name, " ", len(set.Owners[name])))
	}
	return strings.Join(shares, ", ")
}

// movedShards returns how many shards have another owner, or the same one with another token.
func movedShards(before, after client.ShardSet) (n int) {
	for i, s := range after.Shards {
		if s.Token != before.Shards[i].Token {
			n++
		}
	}
	return n
}

func showShards(ctx context.Context, c *cluster) (string, error) {
	set, err := c.awaitShards(ctx)
	return describeShares(set), err
}

// settleShards waits until no shard has a reason to move. A shard whose owners were killed three
// times is suspected of having killed them, and can move until it has run for a while.
func settleShards(ctx context.Context, c *cluster) (string, error) {
	mayMove := func(s client.ShardInfo) bool { return s.Suspect || s.Quarantine != "" || s.Owner != s.Planned }

	var set client.ShardSet
	err := c.await(ctx, "no shard is a suspect", func() bool {
		var failure error
		set, failure = c.awaitShards(ctx)
		return failure == nil && !slices.ContainsFunc(set.Shards, mayMove)
	})
	return describeShares(set), err
}

// killShardOwner kills a replica, and calls one of its tenants before and after.
func killShardOwner(ctx context.Context, c *cluster) (string, error) {
	before, err := c.awaitShards(ctx)
	if err != nil {
		return "", err
	}

	tenant := "tenant-0"
	for i := 1; before.Shards[shard.Of(tenant, tenantShards)].Owner != "delta"; i++ {
		tenant = "tenant-" + strconv.Itoa(i)
	}
	if _, err := visit(ctx, c, tenant); err != nil {
		return "", err
	}

	c.kill("delta")
	after, err := c.awaitShards(ctx)
	if err != nil {
		return "", err
	}
	reply, err := visit(ctx, c, tenant)
	return fmt.Sprintf("%s; %s continues with visit %s", describeShares(after), reply.Peer, reply.Body), err
}

// restartShardOwner starts the killed replica while tenants are called. No call may fail.
func restartShardOwner(ctx context.Context, c *cluster) (string, error) {
	before, err := c.awaitShards(ctx)
	if err != nil {
		return "", err
	}

	api := c.running["alpha"].api
	calling, stop := context.WithCancel(ctx)
	var caller sync.WaitGroup
	var calls int
	var failure error
	caller.Go(func() {
		for ; calling.Err() == nil && failure == nil; calls++ {
			_, failure = api.CallShard(ctx, tenants, "tenant-"+strconv.Itoa(calls%100), []byte("1"), client.CallOptions{})
		}
	})

	var after client.ShardSet
	if err = c.start(ctx, "delta"); err == nil {
		after, err = c.awaitShards(ctx)
	}
	stop()
	caller.Wait()

	if err != nil || failure != nil {
		return "", errors.Join(err, failure)
	}
	return fmt.Sprintf("%d shards move; none of %d calls by key fails", movedShards(before, after), calls), nil
}

// visit counts a visit of a tenant.
func visit(ctx context.Context, c *cluster, tenant string) (client.Reply, error) {
	return c.running["alpha"].api.CallShard(ctx, tenants, tenant, []byte("1"), client.CallOptions{})
}
