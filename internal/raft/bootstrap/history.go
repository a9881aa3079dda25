package bootstrap

import (
	"context"
	"slices"
)

// Entry is the name and the control address of a peer, as a peers list has them.
type Entry struct {
	Name string `json:"name"`
	Addr string `json:"addr"` // HOST:PORT
}

// History lets an empty node distinguish an outdated list of its own cluster from the list of another
// cluster. It has the former entries of a cluster's peers list. Members pass it on to the nodes that
// they admit. It is never changed in place.
type History struct {
	// Former are the entries that were removed or changed, the oldest first.
	Former []Entry `json:"former,omitempty"`
	// Complete means that Former goes back to the bootstrap. It does not after an upgrade from 0.4.0,
	// a restore or a recovery, or when entries were dropped.
	Complete bool `json:"complete,omitempty"`
}

// maxFormer bounds History.Former.
const maxFormer = 256

// with returns h plus the entries that are in before and not in after. It returns h itself, which may
// be nil, if that adds nothing.
func (h *History) with(before, after []Entry) *History {
	var next History
	if h != nil {
		next = History{Former: slices.Clone(h.Former), Complete: h.Complete}
	}

	known := make(map[Entry]bool, len(after)+len(next.Former))
	for _, e := range slices.Concat(after, next.Former) {
		known[e] = true
	}
	gone := slices.DeleteFunc(slices.Clone(before), func(e Entry) bool { return known[e] })
	if len(gone) == 0 {
		return h
	}

	next.Former = append(next.Former, gone...)
	if extra := len(next.Former) - maxFormer; extra > 0 {
		next.Former, next.Complete = next.Former[extra:], false
	}
	return &next
}

// View is what a node knows in addition to its identity.
type View struct {
	// Listed is its current peers list.
	Listed []Entry `json:"listed,omitempty"`
	// Observes is the ID of the cluster that an observer follows. HasLeader reports whether the
	// observer has a leader.
	Observes  string `json:"observes,omitempty"`
	HasLeader bool   `json:"has_leader,omitempty"`
	// Leaderless means that a member follows no leader.
	Leaderless bool `json:"leaderless,omitempty"`
}

// address returns the address that the list has for a name, "" if it has none.
func (v View) address(name string) string {
	if i := slices.IndexFunc(v.Listed, func(e Entry) bool { return e.Name == name }); i >= 0 {
		return v.Listed[i].Addr
	}
	return ""
}

func (b *Bootstrapper) view() View {
	if b.cfg.View == nil {
		return View{}
	}
	return b.cfg.View()
}

// ListChanged adds the entries that the cluster has dropped from its list to the history of a member.
// It blocks on disk I/O, until ctx ends at the latest. A failure is only logged: the next change saves
// the history again.
func (b *Bootstrapper) ListChanged(ctx context.Context, before, after []Entry) {
	select {
	case <-b.writing:
		defer func() { b.writing <- struct{}{} }()
	case <-ctx.Done():
		return
	}

	b.mu.Lock()
	history := b.id.History.with(before, after)
	changed := b.id.isMember() && b.err == nil && history != b.id.History
	if changed {
		b.id.History = history
	}
	id := b.id
	b.mu.Unlock()

	if !changed {
		return
	}
	if err := b.cfg.Store.Save(id); err != nil {
		b.log.Warn("cannot save the former entries of the peers list", "error", err)
	}
}
