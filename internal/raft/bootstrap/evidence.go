package bootstrap

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
)

// remember records a cluster that a peer has reported in this round, unless it is in memory.
func (b *Bootstrapper) remember(ctx context.Context, r round) {
	for _, name := range r.answered() {
		if rep := r.reports[name]; rep.Record != nil && !rep.Volatile {
			b.See(ctx, rep.Record.ClusterID)
			return
		}
	}
}

// See records that a cluster exists, if this node belongs to none: from then on it forms none, also
// after a restart (S1). It blocks for the disk, until ctx ends at the latest.
func (b *Bootstrapper) See(ctx context.Context, clusterID string) {
	if !b.Identity().free() {
		return
	}
	_, _ = b.update(ctx, func(id Identity, _ plan) (Identity, bool) { // State has the error
		free := id.free()
		id.Seen = clusterID
		return id, free
	})
}

// Listening reports whether Config.Listen has not passed yet.
func (b *Bootstrapper) Listening() bool { return time.Now().Before(*b.listened.Load()) }

// ListenLonger extends the listening to twice Config.Listen from now, unless it has ended already. Call
// it when a probable member of an existing cluster is about to start.
func (b *Bootstrapper) ListenLonger() {
	if b.Listening() {
		b.listened.Store(new(time.Now().Add(2 * b.cfg.Listen)))
	}
}

// Wake starts the next round now, for example because Config.Contacts has a new name.
func (b *Bootstrapper) Wake() { wakeup.Signal(b.news) }

// OlderCluster asks the named node, and returns the ID of its cluster if that lists this node and was
// formed before this node's own; else "". It blocks for two seconds at most.
func (b *Bootstrapper) OlderCluster(ctx context.Context, name string) string {
	own := b.Identity()
	response, err := b.ask(ctx, helloTimeout, name, b.request(hello, name, "", nil))
	other := response.From
	if err != nil || other.Record == nil || other.Record.Same(own.Record) || other.Volatile {
		return ""
	}
	if !other.Plan.lists(b.cfg.Name) || other.Formed >= own.Formed {
		return ""
	}
	return other.Record.ClusterID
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
