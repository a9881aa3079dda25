package bootstrap

import (
	"cmp"
	"context"
)

// An operator who restores a backup must empty the other nodes. If some keep their state, or each is
// restored, two clusters run with one list. The restored cluster cannot know which of them the operator
// wants, so it is provisional: it yields to an older cluster until most entries of its list have joined
// it (S19). A cluster that is not provisional never yields to it, so neither a wrong file nor a copy
// can stop the original.

// Older is a member of a cluster to which a provisional one yields.
type Older struct {
	Entry
	ClusterID string
}

// FindOlder polls the entries of a provisional member's own list. It returns a node that follows a
// leader in an older cluster, and false if there is none. It blocks for the answers, normally for two
// seconds at most, or until ctx ends.
func (b *Bootstrapper) FindOlder(ctx context.Context, list []Entry) (Older, bool) {
	requests := make(map[Contact]message)
	for _, e := range list {
		if e.Name != b.cfg.Name {
			requests[Contact{Name: e.Name, Addr: e.Addr, Source: Named}] = b.request(hello, e.Name, "", nil)
		}
	}

	responses, _ := b.askAll(ctx, helloTimeout, requests) // silent peers prove nothing
	own := b.report()
	for _, e := range list {
		if other := responses[Contact{Name: e.Name, Addr: e.Addr, Source: Named}].From; own.yieldsTo(other) {
			return Older{e, other.Record.ClusterID}, true
		}
	}
	return Older{}, false
}

// yieldsTo reports whether the sender of r must not serve while the sender of other runs. Clocks
// decide only between two provisional clusters, so that exactly one of them serves.
func (r report) yieldsTo(other report) bool {
	if !r.Provisional || r.Record == nil || other.Record == nil || other.Record.ClusterID == r.Record.ClusterID {
		return false
	}

	older := cmp.Or(cmp.Compare(other.Formed, r.Formed), cmp.Compare(other.Record.ClusterID, r.Record.ClusterID)) < 0
	leaderless := other.View != nil && other.View.Leaderless
	return !leaderless && !other.Volatile && (older || !other.Provisional)
}

// Establish records that this member's cluster is no longer provisional. It blocks on disk I/O, until
// ctx ends at the latest.
func (b *Bootstrapper) Establish(ctx context.Context) error {
	_, err := b.update(ctx, func(id Identity, _ plan) (Identity, bool) {
		was := id.Provisional
		id.Provisional = false
		return id, was
	})
	return err
}
