package bootstrap

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// walk is a random walk through the rules alone, without time and disks: nodes collect reports, decide
// on them later, and act or stop half-way. It reaches cases that simulations of whole nodes seldom
// reach.
type walk struct {
	rng      *rand.Rand
	nodes    []*walkNode
	admitted map[admission]uint64
	counted  map[memberKey]string
	records  map[string]bool
	adopted  int
	trace    []string
}

type walkNode struct {
	plan   plan
	id     Identity
	known  map[string]string
	polled *round // reports that were not decided on yet
}

func (n *walkNode) report() report {
	return report{Name: n.id.Name, Directory: n.id.Directory, Plan: n.plan, Promise: n.id.Promise, Record: n.id.Record}
}

func newWalk(seed uint64, n int) *walk {
	w := &walk{
		rng: rand.New(rand.NewPCG(seed, 11)), admitted: map[admission]uint64{}, counted: map[memberKey]string{}, records: map[string]bool{},
	}
	list := peersOf(phonetic[:n]...)
	for _, p := range list {
		node := &walkNode{plan: newPlan(list, nil)}
		node.id.Name = p.Name
		w.nodes = append(w.nodes, node)
		w.wipe(node)
	}
	return w
}

func (w *walk) wipe(n *walkNode) {
	n.id = Identity{Directory: fmt.Sprintf("%032x", w.rng.Uint64()), Name: n.id.Name}
	w.restart(n)
}

func (w *walk) restart(n *walkNode) { n.polled, n.known = nil, map[string]string{} }

func (w *walk) node(name string) *walkNode {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *walkNode) bool { return n.id.Name == name })]
}

func (w *walk) log(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

// poll collects the reports of some of the other nodes.
func (w *walk) poll(n *walkNode) {
	r := &round{plan: n.plan, reports: map[string]report{}, errs: map[string]error{}, known: map[string]string{}}
	maps.Copy(r.known, n.known)
	all := w.rng.IntN(2) == 0
	for _, o := range w.nodes {
		if o != n && (all || w.rng.IntN(3) > 0) {
			r.reports[o.id.Name] = o.report()
			n.known[o.id.Name] = o.id.Directory
		}
	}
	n.polled = r
}

// decide decides on the reports, which may be old.
func (w *walk) decide(n *walkNode) (fault string) {
	r := *n.polled
	n.polled = nil
	r.id, r.plan = n.id, n.plan
	d := r.decide()
	switch d.action {
	case create:
		n.id.Promise = r.newRecord()
		w.log("%s creates %.4s for %s", n.id.Name, n.id.Promise.ClusterID, join(r.plan.required()))
	case adopt:
		n.id.Promise = d.record
		w.adopted++
		w.log("%s adopts %.4s", n.id.Name, d.record.ClusterID)
	case install:
		return w.join(n, n.id.withRecord(d.record))
	case enter:
		if w.hasMajority(d.record) && n.id.mayJoin() {
			return w.join(n, n.id.joined(d.record, admitTo(w.admitted, d.record, n.id.Directory)))
		}
	}
	if d.action == create || d.action == adopt || d.action == complete {
		r.id = n.id
		if d = r.decide(); d.action == complete && w.complete(n, d) {
			return w.join(n, n.id.withRecord(d.record))
		}
	}
	return ""
}

// complete asks for the missing promises, and gets some of them.
func (w *walk) complete(n *walkNode, d decision) bool {
	for _, m := range d.missing {
		o := w.node(m.Name)
		q := message{From: n.report(), To: m.Name, ToDirectory: m.Directory, Record: d.record}
		if w.rng.IntN(6) == 0 || o.id.Directory != m.Directory || objection(o.id, o.plan, nil, q) != "" {
			return false
		}
		if o.id.free() {
			o.id.Promise = d.record
			w.log("%s promises %.4s to %s", o.id.Name, d.record.ClusterID, n.id.Name)
		}
	}
	return w.rng.IntN(4) > 0
}

// join makes n a member, and returns what is wrong with that.
func (w *walk) join(n *walkNode, id Identity) string {
	n.id = id
	rec := id.Record
	w.records[rec.Hash] = true
	w.log("%s joins %.4s as %d", id.Name, rec.ClusterID, id.RaftID)
	if d := w.counted[memberKey{rec.Hash, id.RaftID}]; d != "" && d != n.id.Directory {
		return n.id.Name + " returned as a member after it lost a directory whose votes were counted"
	}
	if w.hasMajority(rec) {
		for _, o := range w.members(rec) {
			w.counted[memberKey{rec.Hash, o.id.RaftID}] = o.id.Directory
		}
	}
	return ""
}

// members returns the nodes that are first members of rec.
func (w *walk) members(rec *Record) []*walkNode {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(o *walkNode) bool {
		return !o.id.Record.Same(rec) || o.id.RaftID > uint64(len(rec.Members))
	})
}

// hasMajority reports whether the members of rec are a majority of its voters.
func (w *walk) hasMajority(rec *Record) bool { return len(w.members(rec)) > len(rec.Members)/2 }

func (w *walk) override(n *walkNode) {
	n.plan.Override = nil
	if w.rng.IntN(2) == 0 {
		return
	}
	voters := n.plan.voters()
	var chosen []string
	for _, i := range w.rng.Perm(len(voters))[:len(voters)/2+1] {
		chosen = append(chosen, voters[i].Name)
	}
	for _, o := range w.nodes {
		if slices.Contains(chosen, o.id.Name) {
			o.plan = newPlan(o.plan.Peers, chosen)
		}
	}
}

// TestRules takes random walks, with lost disks, and with overrides in half of them.
func TestRules(t *testing.T) {
	several, adopted := 0, 0
	for seed := range seeds(4000) {
		n := 3 + 2*int(seed%2)
		overrides := seed%4 < 2
		w := newWalk(seed, n)
		wipes := w.rng.IntN(n + 1)
		wiped := map[*walkNode]bool{}
		for range 40 + w.rng.IntN(80) {
			node, fault := w.nodes[w.rng.IntN(n)], ""
			switch what := w.rng.IntN(24); {
			case what == 0 && (wiped[node] || len(wiped) < wipes):
				wiped[node] = true
				w.log("%s is wiped", node.id.Name)
				w.wipe(node)
			case what == 1:
				w.restart(node)
			case what == 2 && overrides:
				w.override(node)
			case node.id.isMember():
			case node.polled == nil:
				w.poll(node)
			default:
				fault = w.decide(node)
			}
			if fault == "" && len(w.records) > 1 && len(wiped) <= (n-1)/2 && !(overrides && len(wiped) > 0) {
				fault = "two records were committed"
			}
			if fault != "" {
				t.Fatalf("seed %d, %d of %d wiped, overrides %v: %s\n%q", seed, len(wiped), n, overrides, fault, w.trace)
			}
		}
		if len(w.records) > 1 {
			several++
		}
		adopted += w.adopted
	}
	t.Logf("%d adoptions, %d walks with more than one record", adopted, several)
	if adopted == 0 {
		t.Error("no walk adopted a record")
	}
}
