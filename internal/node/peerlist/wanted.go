package peerlist

import (
	"fmt"
	"sync"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// merger is the result of applying this node's own list to the agreed one.
type merger struct {
	agreed   *peers.Peers
	revision uint64       // of agreed, 0 if this node does not know the present one
	list     *peers.Peers // that this node wants
	differs  bool         // from agreed
	ask      []string     // see decision

	// decided means that the node has a usable list of its own. Otherwise its announcement stays.
	decided      bool
	announcement state.Removal // see decision

	base, edited *peers.Peers // between which the edits are
	next         *peers.Peers // the base once the cluster has the edits
	record       FileRecord   // belongs to base and next
	undone       []Conflict
}

// Waiting describes the part of a node's own list that does not apply yet.
type Waiting struct {
	// Peers are the names of the entries that wait.
	Peers []string
	// Blocked is the cause and the remedy if they may wait until an operator acts, and "" if they
	// only wait for further answers of the server.
	Blocked string
	// Leaving are the entries of Peers that the list removes.
	Leaving []string
	// Extra are the running peers that stay although the server has never listed them. Peers lacks them.
	Extra []string
}

// Waiting returns what does not apply yet. It does not block. The result must not be changed.
func (r *Reconciler) Waiting() Waiting {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting
}

// merged returns the list that this node wants, and updates what it reports. mu is held.
func (r *Reconciler) merged() merger {
	agreed, revision := r.cluster.AgreedPeers()
	if revision > 0 {
		r.agreed = agreed
	}
	r.updateRecord()

	m := merger{revision: revision, base: r.base, edited: r.edited, record: r.record, list: r.edited, next: r.edited, differs: true}
	if r.conflicts, r.waiting = nil, (Waiting{}); r.agreed == nil {
		return m
	}

	m.agreed = r.agreed // also while this node returns as a new member: its file may be outdated
	if r.server != nil {
		r.mergeAnswer(&m)
	} else {
		r.mergeEdits(&m)
	}

	if m.differs = !Same(m.list, m.agreed); len(m.ask) == 0 {
		r.opinions = nil
	}
	return m
}

// mergeAnswer takes the server's answer as the desired state. mu is held.
func (r *Reconciler) mergeAnswer(m *merger) {
	r.server.SetAllowShrink(true) // from now on decide protects the members

	latest, ok := r.latestAnswer()
	if m.list = m.agreed; !ok {
		return
	}
	if err := latest.list.CheckOverlap(r.cluster.MemberPeers()); err != nil { // the Syncer may not have known them
		r.conflicts = []Conflict{foreign(err)}
		return
	}

	_, alive := r.cluster.Voters()
	past := r.past
	past.agreed = sync.OnceValue(func() map[uint64]*peers.Peers { return r.cluster.PeersHistory(0) })
	r.compared = r.compared.next(m.agreed, latest, alive, past)
	for name, d := range r.compared.differences {
		if d.needsAnswers(alive[name]) {
			signal(r.differs)
		}
	}
	r.guard(m, latest.list)
}

// mergeEdits applies the edits of the file. mu is held.
func (r *Reconciler) mergeEdits(m *merger) {
	if !Same(r.base, r.edited) {
		h := history{self: r.name, from: r.revision, to: m.revision, lists: r.cluster.PeersHistory(r.revision)}
		m.base, m.undone = h.withoutUndone(r.base, r.proposed, r.edited, m.agreed)
	}
	if mutation.Bug(mutation.DiffAgreed) {
		m.base = m.agreed
	}

	var wanted *peers.Peers
	wanted, r.conflicts = merge(m.base, r.edited, m.agreed)
	if r.proposed != nil { // the cluster may have that edit already, and the content may have changed since
		wanted, _ = merge(r.proposed, r.edited, wanted)
	}
	if refusal, refused := r.refusal(wanted); refused {
		r.conflicts = append(r.conflicts, refusal)
		m.list, m.next = m.agreed, m.base
		return
	}

	open := r.guard(m, wanted)
	for _, c := range r.conflicts {
		open = append(open, c.Entry)
	}
	m.next = withEntriesOf(r.edited, m.base, open)
}

// refusal returns why the edits must not lead to this list, and false if they may. mu is held.
func (r *Reconciler) refusal(list *peers.Peers) (Conflict, bool) {
	// An outdated file may have few members. That does no harm while the edit keeps its names.
	if diff := r.base.Diff(r.edited); len(diff.Added)+len(diff.Removed) > 0 {
		if err := r.edited.CheckOverlap(r.cluster.MemberPeers()); err != nil {
			return foreign(err), true
		}
	}
	if err := list.Validate(); err != nil {
		return Conflict{Entry: wholeList, Edited: "the list of the cluster would be invalid: " + err.Error()}, true
	}
	return Conflict{}, false
}

func foreign(err error) Conflict {
	return Conflict{Entry: wholeList, Edited: fmt.Sprintf("%v; if the list is right, add the new peers before you remove the others", err)}
}

// guard sets m.list to the part of wanted that applies now, and returns the entries that wait. A
// node without the present list proposes nothing, and uses all of wanted to find the cluster. mu is held.
func (r *Reconciler) guard(m *merger, wanted *peers.Peers) (waiting []string) {
	m.list, m.decided = wanted, true
	if m.revision == 0 || Same(wanted, m.agreed) {
		return nil
	}

	f := facts{agreed: m.agreed, wanted: wanted, server: r.compared.differences, opinions: r.opinions}
	f.voters, f.alive = r.cluster.Voters()
	f.announced = r.cluster.Removals() // after the voters, because an announcement precedes its swap
	f.releases, f.counted = r.cluster.Releases(), r.counted
	d := decide(f)

	m.list, m.ask, m.announcement = d.list, d.ask, d.announcement
	r.waiting = Waiting{
		Peers:   filter(without(d.waiting, d.extra), func(name string) bool { return !f.server[name].cosmetic }),
		Blocked: d.blocked,
		Leaving: d.leaving,
		Extra:   d.extra,
	}
	return d.waiting
}
