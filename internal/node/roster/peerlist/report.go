package peerlist

import (
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/listdiff"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// Question asks a node about its own list. The zero value only checks whether the node is running.
type Question struct {
	// Revision is the revision of the leader's list. If it is not 0, the node answers with its
	// report.
	Revision uint64 `json:"revision,omitempty"`
	// Differs means that some list differs from the cluster's, so servers should be asked again soon.
	Differs bool `json:"lists_differ,omitempty"`
	// Recount asks the leader to count again.
	Recount bool `json:"recount,omitempty"`
}

// Report is what a node says about its own list. The zero value means silence: the node counts
// towards the size of a majority, but does not agree with any entry.
type Report struct {
	// List is the node's current list, or nil if that list is not usable.
	List *peers.Peers `json:"list,omitempty"`
	// None means that the node has no list by design. It does not count towards the size of a
	// majority.
	None bool `json:"none,omitempty"`
	// Behind means that the node has not yet written the cluster's last change to its file.
	// Counting that file would undo the change.
	Behind bool `json:"behind,omitempty"`
	// Claim is the entry that the node started with. It is nil once the cluster's list has
	// contained that entry.
	Claim *peers.Peer `json:"claim,omitempty"`
	// New means that the node has never been in the cluster's list.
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

	report := Report{None: r.listless, Behind: r.file != "" && r.followed < revision}
	report.New = r.agreed == nil && r.base.Agreed == nil // only members learn the cluster's list
	report.List, _ = r.usable()
	if p, _ := report.List.Get(r.self.Name); !r.placed && p != nil && p.Port == r.self.Port && p.Control() == r.self.Control() {
		report.Claim = p
	}
	return report
}

// usable returns this node's own list if the list may be counted. It returns an error if the list
// belongs to another cluster. mu is held.
func (r *Reconciler) usable() (*peers.Peers, error) {
	if server := r.source.Syncer; server != nil {
		// A cached copy does not count as the server's answer.
		if s := server.State(); s.Failures > 0 || s.LastSuccess.IsZero() {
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

	// An outdated list may contain few of the current members. That does no harm unless it also
	// adds new names.
	if err := r.own.CheckOverlap(r.cluster.MemberPeers()); err != nil && len(r.agreed.Diff(r.own).Added) > 0 {
		r.foreign = fmt.Errorf("%w; if the list is right, add the new peers before you remove the others", err)
	}
}

// Waiting says where lists differ from the cluster's.
type Waiting struct {
	// Difference says how this node's own list differs from the cluster's, or is "". It leaves out the
	// entries whose change waits.
	Difference string
	// Leaving are the peers whose removal waits.
	Leaving []state.Leaver
	// Conflicts describe the entries that cannot be applied until an operator acts.
	Conflicts []string
	// Awaited are the voters whose silence holds up the first count.
	Awaited []string
	// Agreed is the cluster's list to which Leaving refers, or nil.
	Agreed *peers.Peers
}

// Waiting returns the changes that have not taken effect yet. It does not block.
func (r *Reconciler) Waiting() Waiting {
	pending := r.cluster.ListPending()
	w := Waiting{Leaving: pending.Leaving, Conflicts: pending.Conflicts, Awaited: pending.Awaited}

	// The stored removals date from the last count, and a command may have removed a peer since.
	w.Agreed, _ = r.cluster.AgreedPeers()
	w.Leaving = slices.DeleteFunc(w.Leaving, func(l state.Leaver) bool {
		_, err := w.Agreed.Get(l.Name)
		return err != nil
	})

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure != nil {
		w.Conflicts = append(w.Conflicts, "the leader keeps failing to store it: "+r.failure.Error())
	}

	if list, err := r.usable(); err != nil {
		w.Conflicts = append(w.Conflicts, err.Error())
	} else if list != nil {
		names := slices.DeleteFunc(slices.Clone(r.differing), func(name string) bool {
			leaves := slices.ContainsFunc(w.Leaving, func(l state.Leaver) bool { return l.Name == name })
			return leaves || slices.Contains(pending.Deferred, name)
		})
		w.Difference = listdiff.Describe(fieldsOf(list, names), fieldsOf(r.agreed, names))
	}
	return w
}
