package bootstrap

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// round is what a node knows when it decides: its own state, and what the others reported when they were asked.
// The identity is checked again before a decision takes effect.
type round struct {
	number int
	now    time.Time
	plan   plan
	view   View
	id     Identity
	excuse excuse // why its configuration lets this node form no cluster, "" if it may
	joined string // Config.Joined

	evidence evidence
	reports  map[string]report // of the listed peers that answered
	errs     map[string]error  // of those that did not
	contacts []Event           // the answers and failures of other nodes
	known    map[string]string // directories of peers before this round
	rivals   map[string]string // addresses of the possible rivals that were asked, by name
	askedAll bool              // all listed peers were asked, not only the voters

	callerLists map[string]callerList // by name; they only explain a wait
}

// action is what a node does next.
type action string

const (
	wait     action = "wait"     // and start another round
	create   action = "create"   // a record, and promise it
	adopt    action = "adopt"    // promise a record that other voters have promised
	complete action = "complete" // ask for the missing promises, then commit
	install  action = "install"  // a record that was committed
	enter    action = "join"     // an existing cluster, through one of its members
)

type decision struct {
	action  action
	record  *Record  // unless the action is wait or create
	missing []Member // complete: the members to ask for promises, with their present directories
	state   State    // while the action has not succeeded
	finding finding  // zero for a node that has promised
}

func (d *decision) waitFor(name, format string, args ...any) {
	d.state.Waiting = append(d.state.Waiting, Wait{name, fmt.Sprintf(format, args...)})
}

// decide returns what this node does next. It has no effects.
func (r round) decide() decision {
	if r.id.Promise != nil {
		return r.decideBound(r.id.Promise)
	}

	f := r.find()
	d := decision{action: wait, state: f.state}
	switch f.result {
	case joinCluster:
		d.action, d.record = enter, f.members[0].report.Record
	case formCluster:
		d = r.decideForming()
	}
	d.state, d.finding = r.explainLists(d.state), f
	return d
}

// decideForming is for a node that may help to form a cluster.
func (r round) decideForming() decision {
	promises := r.promises()
	if len(promises) == 0 {
		return r.decideFree()
	}

	if len(promises) == 1 {
		d := r.decideCompletion(promises[0])
		if d.state.Phase = Waiting; d.action == complete {
			d.action = adopt
		}
		return d
	}

	d := decision{action: wait, state: State{Phase: Waiting, Err: ErrConflict}}
	for _, name := range r.answered() {
		if rec := r.reports[name].Promise; rec != nil {
			d.waitFor(name, "%s", promised(rec))
		}
	}
	return d
}

// decideFree is for a node that has promised nothing, among peers that have promised nothing
// either.
func (r round) decideFree() decision {
	d := decision{action: wait, state: State{Phase: Waiting}}
	for _, p := range r.plan.required() {
		if p.Name == r.id.Name {
			continue
		}
		if why := r.obstacle(p.Name, nil); why != "" {
			d.waitFor(p.Name, "%s", why)
		}
	}
	switch coordinator := r.plan.coordinator().Name; {
	case len(d.state.Waiting) > 0:
	case coordinator == r.id.Name:
		d.action = create
	default:
		d.waitFor(coordinator, "is about to create the cluster")
	}
	return d
}

// decideBound is for a node that has promised rec: it can be a member of that cluster only.
func (r round) decideBound(rec *Record) decision {
	if slices.ContainsFunc(r.answers(), func(a Event) bool { return a.report.Record.Same(rec) }) {
		return decision{action: install, record: rec}
	}
	d := r.decideCompletion(rec)
	d.state.Phase = Promised
	return d
}

// decideCompletion is for a node that has promised rec, or is free to do so.
func (r round) decideCompletion(rec *Record) decision {
	d := decision{action: complete, record: rec, state: State{ClusterID: rec.ClusterID}}
	required, replaced := r.required(rec), false // replaced: a directory ID differs from rec
	for _, m := range required {
		if m.Name == r.id.Name {
			replaced = replaced || r.id.Promise == nil && m.Directory != r.id.Directory
		} else if why := r.obstacle(m.Name, rec); why != "" {
			d.waitFor(m.Name, "%s", why)
		} else if rep := r.reports[m.Name]; rep.Promise == nil {
			replaced = replaced || m.Directory != rep.Directory
			m.Directory = rep.Directory
			d.missing = append(d.missing, m)
		}
	}
	if first := required[0].Name; first != r.id.Name {
		if len(d.state.Waiting) == 0 {
			d.waitFor(first, "is about to complete the cluster")
		}
	} else if replaced {
		r.checkUnused(rec, &d)
	}
	if len(d.state.Waiting) > 0 {
		d.action, d.missing = wait, nil
	}
	return d
}

// required returns the voters whose promises complete rec, by Raft ID. The first voter collects the
// promises. An override (Config.Override) also applies to a record that was created before the
// override was set. The voters that the override leaves out are admitted later.
func (r round) required(rec *Record) []Member {
	chosen := slices.DeleteFunc(slices.Clone(rec.Members), func(m Member) bool { return !slices.Contains(r.plan.Override, m.Name) })
	if len(chosen) == len(r.plan.Override) && len(chosen) > len(rec.Members)/2 {
		return chosen
	}
	return rec.Members
}

// checkUnused adds peers to wait for to d, unless it is certain that rec was never in use. A record
// was never in use if no vote or acknowledgement from a lost directory can have counted. The
// package documentation has the proof.
func (r round) checkUnused(rec *Record, d *decision) {
	var bound []string
	before, lostDirectories := len(d.state.Waiting), 0
	for _, m := range rec.Members {
		directory, promise := r.id.Directory, r.id.Promise
		if m.Name != r.id.Name {
			rep := r.reports[m.Name]
			if why := r.obstacle(m.Name, rec); why != "" {
				d.waitFor(m.Name, "%s", why)
				continue
			}
			if r.known[m.Name] != rep.Directory {
				d.waitFor(m.Name, "has a new state directory and is asked again")
				continue
			}
			directory, promise = rep.Directory, rep.Promise
		}
		if m.Directory != directory {
			lostDirectories++
		}
		if promise != nil {
			bound = append(bound, m.Name)
		}
	}
	if lostDirectories > len(rec.Members)/2 && len(d.state.Waiting) == before {
		for _, name := range bound {
			d.waitFor(name, "has promised to form cluster %s, and most voters of it have lost their state: stop it and remove its state directory, which contains no data", rec.ClusterID)
		}
	}
}

// obstacle returns why a peer cannot help to complete rec, or to create a record if rec is nil; "" if it can.
func (r round) obstacle(name string, rec *Record) string {
	rep, ok := r.reports[name]
	switch {
	case !ok && r.errs[name] == nil:
		return "not asked yet"
	case !ok:
		return fmt.Sprintf("not answering: %v", r.errs[name])
	case rep.Failed:
		return rep.failure()
	case rep.Record != nil && !rep.Record.Same(rec):
		return fmt.Sprintf("belongs to cluster %s, which has data", rep.Record.ClusterID)
	case rep.Promise != nil && !rep.Promise.Same(rec):
		return promised(rep.Promise)
	case rec != nil && rep.Feature < rec.Feature:
		return fmt.Sprintf("is too old for this cluster, which begins at feature level %d: install the release that the other nodes run", rec.Feature)
	case rec == nil && !slices.Equal(rep.Plan.Peers, r.plan.Peers):
		return anotherList
	case rec == nil && !rep.Plan.same(r.plan):
		return printable(fmt.Sprintf("has %s in Config.BootstrapVoters (--bootstrap-voters), and this node has %s",
			rep.Plan.overrideText(), r.plan.overrideText()))
	case rec == nil && rep.Listening:
		return listening
	}
	return ""
}

const listening = "listens for members of an existing cluster"

func promised(rec *Record) string {
	return fmt.Sprintf("has promised to form cluster %s with %s; if those do not come, stop it and remove its state directory, which contains no data",
		rec.ClusterID, join(rec.Members))
}

// promises returns the records that voters of the plan have promised and that include this node. While such a voter is
// bound, no other record can get the promises of all voters of the plan.
func (r round) promises() (all []*Record) {
	for _, p := range r.plan.voters() {
		rec := r.reports[p.Name].Promise
		if rec == nil || slices.ContainsFunc(all, rec.Same) {
			continue
		}
		if _, ok := rec.Member(r.id.Name); ok {
			all = append(all, rec)
		}
	}
	return all
}

// answered returns the names of the peers that answered, sorted.
func (r round) answered() []string { return slices.Sorted(maps.Keys(r.reports)) }
