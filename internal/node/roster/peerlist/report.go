package peerlist

import (
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// Question is sent to a node about its own list. The zero value only shows whether the node runs.
// Release 0.12.0 sends that, and answers each question with what decodes as a zero Report.
type Question struct {
	// Revision is that of the leader's list. If it is not 0, the answer is the node's report.
	Revision uint64 `json:"revision,omitempty"`
	// Differs means that some list differs from the cluster's, so servers should be asked again soon.
	Differs bool `json:"lists_differ,omitempty"`
	// Recount asks the leader to count again.
	Recount bool `json:"recount,omitempty"`
}

// Report is what a node says about its own list. The zero value is silence: the node has a seat in
// the count, and agrees with nothing.
type Report struct {
	// List is its present list, nil if that is not usable.
	List *peers.Peers `json:"list,omitempty"`
	// None means that it has no list by design, and no seat.
	None bool `json:"none,omitempty"`
	// Behind means that it has yet to write the cluster's last change to its file. A count of that
	// file would undo the change.
	Behind bool `json:"behind,omitempty"`
	// Claim is the entry that it has started with, until the cluster's list has had that.
	Claim *peers.Peer `json:"claim,omitempty"`
	// New means that it has never been in the cluster's list.
	New bool `json:"new,omitempty"`
}

// Answer serves the question of another node. It does not block.
func (r *Reconciler) Answer(q Question) Report {
	if q.Differs {
		wakeup.Signal(r.fetchSoon)
	}
	if q.Recount {
		wakeup.Signal(r.recount)
	}
	if q.Revision == 0 {
		return Report{}
	}
	return r.report(q.Revision)
}

// report returns this node's report for a leader whose list has this revision.
func (r *Reconciler) report(revision uint64) Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.own == nil {
		return Report{}
	}

	report := Report{None: r.listless, Behind: r.file != "" && r.followed < revision, New: r.base.Agreed == nil}
	report.List, _ = r.usable()
	if p, _ := report.List.Get(r.self.Name); !r.placed && p != nil && p.Port == r.self.Port && p.Control() == r.self.Control() {
		report.Claim = p
	}
	return report
}

// usable returns this node's own list if that counts, and an error if it is another cluster's. mu is held.
func (r *Reconciler) usable() (*peers.Peers, error) {
	if server := r.source.Syncer; server != nil {
		if s := server.State(); s.Failures > 0 || s.LastSuccess.IsZero() { // the copy on disk is no answer
			return nil, nil
		}
	} else if r.listless || r.own == r.standIn {
		return nil, nil
	}

	if r.foreign != nil {
		return nil, r.foreign
	}
	return r.own, nil
}

// checkOwn compares this node's own list with the cluster's. mu is held.
func (r *Reconciler) checkOwn() {
	r.foreign, r.differing = nil, nil
	if r.agreed == nil || r.own == nil || r.listless {
		return
	}
	if r.differing = differingPeers(r.own, r.agreed); len(r.differing) == 0 {
		return
	}

	// An outdated list may have few members. That does no harm while it adds no names.
	if err := r.own.CheckOverlap(r.cluster.MemberPeers()); err != nil && len(r.agreed.Diff(r.own).Added) > 0 {
		r.foreign = fmt.Errorf("%w; if the list is right, add the new peers before you remove the others", err)
	}
}

// Waiting says where lists differ from the cluster's.
type Waiting struct {
	// Differing are the peers in which this node's own list differs, apart from Leaving.
	Differing []string
	// Leaving are the peers whose removal waits.
	Leaving []state.Leaver
	// Conflicts say what does not apply until an operator acts.
	Conflicts []string
	// Awaited are the voters whose silence holds up the first count.
	Awaited []string
}

// Waiting returns what does not apply yet. It does not block.
func (r *Reconciler) Waiting() Waiting {
	pending := r.cluster.ListPending()
	w := Waiting{Leaving: pending.Leaving, Conflicts: pending.Conflicts, Awaited: pending.Awaited}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure != nil {
		w.Conflicts = append(w.Conflicts, "the leader keeps failing to store it: "+r.failure.Error())
	}

	if list, err := r.usable(); err != nil {
		w.Conflicts = append(w.Conflicts, err.Error())
	} else if list != nil {
		w.Differing = slices.DeleteFunc(slices.Clone(r.differing), func(name string) bool {
			return slices.ContainsFunc(w.Leaving, func(l state.Leaver) bool { return l.Name == name })
		})
	}
	return w
}
