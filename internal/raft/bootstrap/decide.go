package bootstrap

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// round is what a node knows when it decides: its own state, and what the others reported when they were asked.
// The identity is checked again before a decision takes effect.
type round struct {
	number  int
	plan    plan
	id      Identity
	excuse  excuse            // why this node forms no cluster, "" if it may
	reports map[string]report // of the peers that answered
	errs    map[string]error  // of those that did not
	known   map[string]string // directories of peers before this round

	listening bool // see Config.Listen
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
}

func (d *decision) waitFor(name, format string, args ...any) {
	d.state.Waiting = append(d.state.Waiting, Wait{name, fmt.Sprintf(format, args...)})
}

func (r round) decide() decision {
	if r.id.Promise != nil {
		return r.decideBound(r.id.Promise)
	}
	clusters, promises := r.clusters(), r.promises()
	d := decision{action: wait, state: State{Phase: Waiting}}
	switch {
	case len(clusters) == 1:
		return decision{action: enter, record: clusters[0], state: State{Phase: Joining, ClusterID: clusters[0].ClusterID}}
	case len(clusters) > 1:
		d.state.Err = ErrConflict
		for _, name := range r.answered() {
			if rec := r.reports[name].Record; rec != nil {
				d.waitFor(name, "belongs to cluster %s", rec.ClusterID)
			}
		}
		return d
	case r.id.lost != nil || r.id.Seen != "" || r.excuse != "":
		return r.decideWithoutMember()
	case len(promises) > 1:
		d.state.Err = ErrConflict
		for _, name := range r.answered() {
			if rec := r.reports[name].Promise; rec != nil {
				d.waitFor(name, "%s", promised(rec))
			}
		}
		return d
	case len(promises) == 1:
		d := r.decideCompletion(promises[0])
		if d.state.Phase = Waiting; d.action == complete {
			d.action = adopt
		}
		return d
	}
	return r.decideFree()
}

// decideWithoutMember is for a node that only an existing cluster can take, if no member answers.
func (r round) decideWithoutMember() decision {
	d := decision{action: wait, state: State{Phase: Joining, ClusterID: r.id.Seen}}
	for _, name := range slices.Sorted(maps.Keys(r.errs)) {
		d.waitFor(name, "not answering: %v", r.errs[name])
	}

	switch {
	case r.id.lost != nil:
	case r.id.Seen != "":
		d.state.Err = fmt.Errorf("this node has met cluster %s and forms no other one: start a member of that cluster; "+
			"if its state is not needed, stop this node and remove its state directory", r.id.Seen)
	case r.excuse == forbidden:
		d.state.Err = errors.New("no member of a cluster answers, and Config.NoBootstrap (--no-bootstrap) forbids forming one: " +
			"start a member, or name one with Config.Join (--join); for a new cluster, start the first voters once without that option")
	}
	return d
}

// objections returns the peers to wait for before this node creates a record, after all listed ones
// were asked: those that run release 0.2.0 or know of a cluster and, if this node is the only voter,
// those that are silent. Any of them may have the vote by now.
func (r round) objections() (d decision) {
	for _, name := range slices.Sorted(maps.Keys(r.errs)) {
		if err := r.errs[name]; errors.Is(err, ErrOldRelease) {
			d.waitFor(name, "%v", err)
		}
	}
	if len(r.plan.Override) > 0 || len(d.state.Waiting) > 0 {
		return d
	}

	for _, name := range r.answered() {
		if rep := r.reports[name]; rep.Failed && rep.Why != forbidden {
			d.waitFor(name, "%s", r.obstacle(name, nil))
		}
	}
	if len(r.plan.voters()) > 1 {
		return d
	}
	for _, p := range r.plan.learners() {
		if err := r.errs[p.Name]; err != nil {
			d.waitFor(p.Name, "not answering: %v; it may belong to a cluster: start it or, if it has never run, "+
				"name this node with Config.BootstrapVoters (--bootstrap-voters)", err)
		}
	}
	return d
}

// decideFree is for a node that is free, among others that are.
func (r round) decideFree() decision {
	d := decision{action: wait, state: State{Phase: Waiting}}
	required := r.plan.required()
	if r.listening {
		d.waitFor(r.id.Name, "%s", listening)
	}
	for _, p := range required {
		if p.Name == r.id.Name {
			continue
		}
		if why := r.obstacle(p.Name, nil); why != "" {
			d.waitFor(p.Name, "%s", why)
		}
	}
	switch coordinator := required[0].Name; {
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
	if slices.ContainsFunc(r.answered(), func(name string) bool { return r.reports[name].Record.Same(rec) }) {
		return decision{action: install, record: rec}
	}
	d := r.decideCompletion(rec)
	d.state.Phase = Promised
	return d
}

// decideCompletion is for a node that has promised rec, or is free to do so.
func (r round) decideCompletion(rec *Record) decision {
	d := decision{action: complete, record: rec, state: State{ClusterID: rec.ClusterID}}
	required, replaced := r.required(rec), false // replaced: a directory is another one than in rec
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

// required returns the voters whose promises complete rec, by Raft ID. The first one asks for them. An override also
// applies to a record that was created before it; the voters that it leaves out are admitted later.
func (r round) required(rec *Record) []Member {
	chosen := slices.DeleteFunc(slices.Clone(rec.Members), func(m Member) bool { return !slices.Contains(r.plan.Override, m.Name) })
	if len(chosen) == len(r.plan.Override) && len(chosen) > len(rec.Members)/2 {
		return chosen
	}
	return rec.Members
}

// checkUnused adds to d the peers to wait for unless rec was certainly never in use, that is, unless no vote and no
// acknowledgement of a lost directory can have counted. The package documentation has the proof.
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
	case rep.Why == knowsCluster:
		return "knows of an existing cluster, and forms no other one"
	case rep.Why == forbidden:
		return "has Config.NoBootstrap (--no-bootstrap), and forms no cluster"
	case rep.Failed:
		return "its disk failed, or its state is lost"
	case rep.Record != nil && !rep.Record.Same(rec):
		return fmt.Sprintf("belongs to cluster %s, which has data", rep.Record.ClusterID)
	case rep.Promise != nil && !rep.Promise.Same(rec):
		return promised(rep.Promise)
	case rec == nil && !rep.Plan.same(r.plan):
		return printable(fmt.Sprintf("has another peers list: %v; this node has %v", rep.Plan, r.plan))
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

// clusters returns the clusters to which listed peers belong or, if there are none, those of other
// contacts, which may be left over from a former cluster. A node that has lost its state returns to its own only.
func (r round) clusters() []*Record {
	var listed, all []*Record
	for _, name := range r.answered() {
		rec := r.reports[name].Record
		if rec == nil || r.id.formerCluster != "" && r.id.formerCluster != rec.ClusterID {
			continue
		}
		if !slices.ContainsFunc(all, rec.Same) {
			all = append(all, rec)
		}
		if r.plan.lists(name) && !slices.ContainsFunc(listed, rec.Same) {
			listed = append(listed, rec)
		}
	}

	if len(listed) > 0 {
		return listed
	}
	return all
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
