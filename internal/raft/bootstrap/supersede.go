package bootstrap

import "context"

// Yields reports whether this node must stop serving its own cluster. Call it when this node has
// formed a cluster alone, and a member of another cluster has dialled it. Yields queries that
// member, and blocks for two seconds at most.
func (b *Bootstrapper) Yields(ctx context.Context, dial Event) bool {
	r := b.snapshot()
	r.id.Name = b.cfg.Name // the identity keeps the name that it had in the bootstrap
	b.poll(ctx, &r, []Contact{{Name: dial.Name, Addr: dial.Addr, Source: Caller}})
	return ctx.Err() == nil && r.yields(dial)
}

// Supersede records that this node must not serve its cluster any more, because an older one lists
// it. It blocks for the disk, until ctx ends at the latest.
func (b *Bootstrapper) Supersede(ctx context.Context, clusterID string) error {
	_, err := b.update(ctx, func(id Identity, _ plan) (Identity, bool) {
		id.Superseded = clusterID
		return id, id.isMember()
	})
	return err
}
