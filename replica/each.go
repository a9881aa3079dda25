package replica

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// Each adds work for every key of a view: fn runs for each key on one replica, while the key
// exists. An error of fn restarts only that key, and never stops the replica. [shard.Each] has the
// details.
//
// Each call of Each in a program needs its own name. Otherwise the replica stops.
func Each[T any](r *Replica, name string, keys *kv.View[T], fn func(ctx context.Context, key string, value T) error, options ...shard.Option) {
	run := func(ctx context.Context) error { return shard.Each(ctx, r.node, name, keys, fn, options...) }

	r.node.Shards(name, 1, options...) // Wait logs the limit of a stop, which depends on the options

	var other *function
	r.add("Each", keys == nil || fn == nil, func(origin string) {
		f := newFunction(origin, run)
		other, r.eaches[name] = r.eaches[name], f
		r.work.workers = append(r.work.workers, f)
	})
	if other != nil { // the two calls would divide the shards, and each would skip its keys in the other's shards
		r.fail(fmt.Errorf("replica: Each: %s already has the name %q; choose another name", other.name, name))
	}
}
