package redis

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// inspectInterval is the time between two checks of the settings of Redis, which can change at any
// time.
const inspectInterval = 2 * time.Second

// inspector finds settings of Redis that lose requests or replies. It ignores failed connections,
// which the other parts of the gateway report.
type inspector struct {
	gateway *Gateway
	evicted int64 // the number of keys that Redis had evicted at the last look; -1 before the first
	warned  bool  // a warning that INFO is not available has been logged
}

// inspect checks the settings of Redis until ctx ends.
func (g *Gateway) inspect(ctx context.Context) {
	in := inspector{gateway: g, evicted: -1}
	ticker := time.NewTicker(inspectInterval)
	defer ticker.Stop()

	for {
		in.checkRights(ctx)
		in.checkEviction(ctx)

		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// checkRights reports the commands for replies that the user may not run, before a reply fails.
func (in *inspector) checkRights(ctx context.Context) {
	g := in.gateway
	denied, err := g.scripts.rights.Run(ctx, g.client, nil, g.channel("1")).StringSlice()

	switch {
	case err != nil:
	case len(denied) > 0:
		g.notices.raise(topicRights, fmt.Sprintf(
			"clients of Redis get no replies: the user has no permission for %s (give it the access list in docs/redis.md)",
			strings.Join(denied, ", ")))
	case g.notices.clear(topicRights):
		g.notices.clear(topicChannelReplies)
		g.notices.clear(topicListReplies)
	}
}

// checkEviction reports a policy that evicts keys when Redis is full. The allkeys policies can
// evict the queue and all delayed requests. The volatile policies, which many hosted servers have
// by default, affect only replies in lists, so they are reported once Redis does evict.
func (in *inspector) checkEviction(ctx context.Context) {
	g := in.gateway
	info := g.client.InfoMap(ctx)
	if err := info.Err(); err != nil {
		if !in.warned && (goredis.HasErrorPrefix(err, "NOPERM") || goredis.HasErrorPrefix(err, "unknown command")) {
			in.warned = true
			g.log.Warn("cannot check the eviction policy of Redis; allow the command INFO", "error", g.target.explain(err))
		}
		return
	}

	policy := info.Item("Memory", "maxmemory_policy")
	evicted, _ := strconv.ParseInt(info.Item("Stats", "evicted_keys"), 10, 64)
	evicting := in.evicted >= 0 && evicted > in.evicted
	in.evicted = evicted

	const remedy = "(set maxmemory-policy to noeviction)"
	switch {
	case policy == "noeviction" || policy == "" || info.Item("Memory", "maxmemory") == "0":
		g.notices.clear(topicEviction)
	case strings.HasPrefix(policy, "allkeys"):
		g.notices.raise(topicEviction, fmt.Sprintf(
			"Redis loses queued and delayed requests when it is full: its eviction policy is %s %s", policy, remedy))
	case evicting:
		g.notices.raise(topicEviction, fmt.Sprintf(
			"Redis is full and may lose replies: it evicts keys with the eviction policy %s %s", policy, remedy))
	}
}
