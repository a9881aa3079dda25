package peerlist

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// Every machine has its own list, and any of these lists may be outdated or wrong. So no single
// list is authoritative. The leader compares the voters' lists entry by entry, and finds the
// version of each entry that a majority has. The result is called the count. The cluster's list
// changes when the count changes (S18). Commands and joins edit the cluster's list directly, so
// their edits last until the count changes again. contest.go and former.go keep a change of the
// voters from undoing either.

const (
	// A member that most lists omit is removed after runningWait if it is running, and after
	// stoppedWait if it is not. stoppedWait allows for a reboot when the lists come from a tool
	// that lists only ready nodes.
	runningWait = 90 * time.Second
	stoppedWait = 10 * time.Minute
	// floor is how many other running nodes must remain before the count may remove a member.
	floor = 3
)

// facts are all that a decision depends on.
type facts struct {
	agreed     *peers.Peers
	last       state.ListCount
	voters     []string
	nonmembers []string // the listed peers that are not members, and so have no state to lose
	// renamed has the new name of each member that the list has renamed, and that has not restarted.
	renamed map[string]string
	// restored is the list at the last restore or recovery, if the node that has begun the cluster with
	// it is the only voter. Otherwise it is nil.
	restored *peers.Peers
	// reports has an entry for each running node. A node that was not asked, or has not answered,
	// has a zero report.
	reports map[string]Report
	// busy are the omitted nodes whose work needs more time.
	busy []string
	// omissions are the omissions from the previous decision.
	omissions map[string]omission
	now       time.Time
}

// omission records since when most lists have omitted a peer. The time restarts while the removal
// is on hold (state.Hold), and when the peer's node starts or stops.
type omission struct {
	since time.Time
	runs  bool
}

// decision is what follows from the facts.
type decision struct {
	list      *peers.Peers
	count     state.ListCount
	pending   state.ListPending
	omissions map[string]omission
	// concerned are the entries that most lists have changed, whether or not the decision applies that.
	concerned []string
	// witnesses are the nodes whose lists matter for contested entries.
	witnesses []string
}

// decide applies the rule. It has no effects, and does not change f.
func decide(f facts) decision {
	r := ruling{facts: f, listed: entriesOf(f.agreed), lists: make(map[string]entries)}
	r.renamed = cloned(f.renamed)
	r.count = state.ListCount{
		Counted:   maps.Clone(f.last.Counted),
		Claimed:   make(map[string]string),
		Commanded: cloned(f.last.Commanded),
		Contested: cloned(f.last.Contested),
		Former:    slices.Clone(f.last.Former),
		Restored:  cloned(f.last.Restored),
	}

	r.reviewCommands()
	r.reviewClaims()
	majority := r.majority()
	r.reviewRestored(majority)
	changes, omitted := r.compare(majority)
	due := r.scheduleRemovals(omitted, changes)
	r.apply(changes, due, omitted)
	r.applyClaims()
	r.reviewContests()
	r.noteFormer()

	d := decision{
		list:      f.agreed,
		count:     r.count,
		pending:   r.pending,
		omissions: r.omissions,
		concerned: r.concerned,
		witnesses: r.witnesses,
	}
	if r.changed {
		d.list = r.listed.list()
	}
	d.pending.Leaving = slices.DeleteFunc(d.pending.Leaving, func(l state.Leaver) bool { return r.listed[l.Name].peer == nil })
	return d
}

// ruling makes one decision.
type ruling struct {
	facts
	lists map[string]entries // see listOf
	seats int                // the voters that count towards the size of a majority

	listed    entries // the cluster's list, with the changes so far
	changed   bool
	count     state.ListCount
	pending   state.ListPending
	omissions map[string]omission
	concerned []string
	witnesses []string
}

// cloned is like maps.Clone, but never returns nil.
func cloned[V any](m map[string]V) map[string]V {
	clone := make(map[string]V, len(m))
	maps.Copy(clone, m)
	return clone
}

// listOf returns the entries of the list that a node has reported, or nil if there is none.
func (r *ruling) listOf(name string) entries {
	if list := r.reports[name].List; list != nil && r.lists[name] == nil {
		r.lists[name] = entriesOf(list)
	}
	return r.lists[name]
}

func (f facts) runs(name string) bool {
	_, ok := f.reports[name]
	return ok
}

// isSilent reports whether a node should have a list, but has not reported one that can be counted.
// Such a node counts towards the size of a majority, but does not agree with any entry.
func (f facts) isSilent(name string) bool {
	r := f.reports[name]
	return !r.None && (r.List == nil || r.Behind)
}

// objects reports whether a listed node vetoes e as its entry. It does so if it is running, and its
// own list is unknown or gives it another PID, address, port or zone.
func (r *ruling) objects(name string, e entry) bool {
	report := r.reports[name]
	switch {
	case r.listed[name].peer == nil || !r.runs(name) || report.None || mutation.Bug(mutation.IgnoreVeto):
		return false
	case report.List == nil:
		return true
	}

	own, err := report.List.Get(name)
	return err == nil && peerEntry(own).place() != e.place()
}

// majority returns the entries on which a majority of the voters agree. Voters with Report.None do
// not count. If a majority omits a name, its entry is zero.
func (r *ruling) majority() entries {
	names := r.listed.hashes()
	maps.Copy(names, r.count.Counted)
	var lists []entries
	for _, voter := range r.voters {
		if r.reports[voter].None {
			continue
		}
		if r.seats++; !r.isSilent(voter) {
			lists = append(lists, r.listOf(voter))
			maps.Copy(names, r.listOf(voter).hashes())
		}
	}

	result := make(entries)
	for name := range names {
		same, placed := make(map[string]int), make(map[string]int)
		for _, list := range lists {
			e := list[name]
			same[e.hash]++
			placed[e.place()]++

			if 2*same[e.hash] > r.seats {
				result[name] = e
				break
			}
			// Lists may differ in descriptions, such as a time stamp, and still agree on a new PID,
			// address, port or zone.
			if 2*placed[e.place()] > r.seats && e.place() != placeOf(r.count.Counted[name]) {
				result[name] = e
			}
		}
	}
	return result
}

// compare returns what has changed since the last count: the entries that may apply now, and the
// omitted peers, sorted. It records the results that need no change of the list.
func (r *ruling) compare(majority entries) (changes entries, omitted []string) {
	changes = make(entries)

	// A voter that is being removed may be the only voter whose list does not reflect a command
	// yet.
	settled := !slices.ContainsFunc(r.voters, func(voter string) bool { return r.listed[voter].peer == nil })
	if r.count.Counted == nil { // the first count only sets the baseline, so it must include all voters
		r.pending.Awaited = r.awaited()
		if settled && len(r.pending.Awaited) == 0 && r.hasLists() {
			r.count.Counted = entries{}.with(majority).hashes()
		}
		return changes, nil
	}

	var lists []watchedList
	if len(r.count.Contested) > 0 {
		lists = r.watched()
	}
	for _, name := range slices.Sorted(maps.Keys(majority)) {
		e, counted, listed := majority[name], r.count.Counted[name], r.listed[name]
		if mutation.Bug(mutation.UndoCommands) {
			counted = listed.hash
		}

		moves := e.place() != listed.place()
		outdated, late := r.isOutdated(name, majority, lists)
		switch {
		case e.hash == counted:
		case e.hash == listed.hash, moves && e.place() == placeOf(counted), late, e.hash == "" && r.hasJoinedAgain(name):
			// Neither a changed description nor an earlier edit may undo a command.
			if settled {
				r.record(name, e)
			}
		case outdated, r.minorityReverts(name, majority): // the nodes report their lists as outdated
		case e.hash == "" && isPeer(name):
			omitted, r.concerned = append(omitted, name), append(r.concerned, name)
		case moves && r.objects(name, e):
			r.concerned = append(r.concerned, name)
		default:
			changes[name], r.concerned = e, append(r.concerned, name)
		}
	}
	return changes, omitted
}

// hasLists reports whether any voter has reported a list.
func (r *ruling) hasLists() bool {
	return slices.ContainsFunc(r.voters, func(voter string) bool { return r.reports[voter].List != nil })
}

// awaited returns the silent voters, sorted. There are none if the others show that the cluster runs without lists.
func (r *ruling) awaited() []string {
	if !r.hasLists() && slices.ContainsFunc(r.voters, func(voter string) bool { return r.reports[voter].None }) {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(slices.Values(r.voters)), func(voter string) bool { return !r.isSilent(voter) })
}

// record makes e the last count of its entry.
func (r *ruling) record(name string, e entry) {
	if r.count.Counted[name] = e.hash; e.hash == "" {
		delete(r.count.Counted, name)
	}
}

// scheduleRemovals returns the omitted peers that leave now. The others become pending.
func (r *ruling) scheduleRemovals(omitted []string, changes entries) (due []string) {
	staying := 0
	for name, e := range r.listed.with(changes) {
		if _, leaves := slices.BinarySearch(omitted, name); e.peer != nil && !leaves && r.runs(name) {
			staying++
		}
	}

	r.omissions = make(map[string]omission)
	for _, name := range omitted {
		o, known := r.facts.omissions[name]
		if !known || o.runs != r.runs(name) {
			o = omission{r.now, r.runs(name)}
		}
		r.omissions[name] = o

		leaver := state.Leaver{Name: name}
		switch end := o.since.Add(o.wait()); {
		case slices.Contains(r.nonmembers, name) && (!r.objects(name, entry{}) || r.isSilent(name) && r.count.Restored[name] == ""):
			due = append(due, name)
		case r.objects(name, entry{}):
			leaver.Hold = state.HoldVeto
		case staying < floor && !mutation.Bug(mutation.IgnoreFloor):
			leaver.Hold = state.HoldFloor
		default:
			if leaver.Due = end.UTC().Truncate(time.Second); !r.now.Before(end) && !slices.Contains(r.busy, name) {
				due = append(due, name)
			}
		}
		if leaver.Hold != "" { // else the first node that recovers from an outage would remove the others
			r.omissions[name] = omission{r.now, r.runs(name)}
		}
		r.pending.Leaving = append(r.pending.Leaving, leaver)
	}
	return due
}

func (o omission) wait() time.Duration {
	switch {
	case mutation.Bug(mutation.RemoveAtOnce):
		return 0
	case o.runs || mutation.Bug(mutation.RebootRemoves):
		return runningWait
	}
	return stoppedWait
}

// apply removes the due peers, and makes the changes that lead to a valid list.
func (r *ruling) apply(changes entries, due, omitted []string) {
	removals := make(entries)
	for _, name := range due {
		removals[name] = entry{}
	}
	// Try all changes together first, because entries may swap their addresses or PIDs.
	if r.try(merged(removals, changes), omitted) == nil {
		return
	}

	_ = r.try(removals, omitted) // fails only if no peer would remain

	// An entry that fits once the other changes have applied only has to wait, as in a renumbered list.
	changing := make(entries)
	for _, name := range r.concerned {
		changing[name] = entry{}
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		change := entries{name: changes[name]}
		if r.try(change, omitted) == nil {
			delete(changing, name)
			continue
		}

		if err := r.listed.with(changing).with(change).list().Validate(); err == nil {
			r.pending.Deferred = append(r.pending.Deferred, name)
		} else if r.addConflict(changes[name], err); len(r.pending.Conflicts) == maxConflicts {
			return
		}
	}
}

func (r *ruling) addConflict(e entry, err error) {
	what := fmt.Sprintf("the metadata %.64q", e.key)
	if e.peer != nil {
		what = "the entry of " + e.peer.Name
	}
	r.pending.Conflicts = append(r.pending.Conflicts,
		fmt.Sprintf("%s in most lists does not fit into the cluster's list: %s", what, phrase.Error(err)))
}

// maxConflicts limits the work and the error text that a list with many conflicting entries causes.
const maxConflicts = 10

func merged(a, b entries) entries {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}

// try applies and records the changes if the resulting list is valid. The omitted peers that they
// replace leave at once.
func (r *ruling) try(changes entries, omitted []string) error {
	if len(changes) == 0 {
		return nil
	}

	all := maps.Clone(changes)
	for _, name := range omitted {
		for _, e := range changes {
			if old := r.listed[name].peer; old != nil && e.peer != nil && r.replaces(e.peer, old) {
				all[name] = entry{}
			}
		}
	}

	next := r.listed.with(all)
	if err := next.list().Validate(); err != nil {
		return err
	}
	r.setList(next)
	for name, e := range all {
		r.record(name, e)
	}
	return nil
}

// replaces reports whether p takes the place of an omitted peer without a wait. A running node can only
// be renamed, and only if its own list agrees. A stopped one gives up its address to any peer, but its
// PID only to a new peer: a template that numbers the hosts it reaches passes the PID of a rebooting
// host to a neighbour.
func (r *ruling) replaces(p, omitted *peers.Peer) bool {
	if r.runs(omitted.Name) {
		return renames(omitted, p) && !r.objects(omitted.Name, entry{})
	}
	return sharesAddress(omitted, p) || p.PID == omitted.PID && r.listed[p.Name].peer == nil
}

// setList replaces the cluster's list, and notes the members that this renames.
func (r *ruling) setList(next entries) {
	for former, old := range r.listed {
		if old.peer == nil || next[former].peer != nil {
			continue
		}
		for name, e := range next {
			if e.peer != nil && r.listed[name].peer == nil && renames(old.peer, e.peer) {
				r.renamed[former] = name
			}
		}
	}
	r.listed, r.changed = next, true
}
