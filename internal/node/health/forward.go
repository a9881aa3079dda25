package health

import (
	"fmt"

	"github.com/kith-go/kith/internal/base/phrase"
)

var (
	// The node cannot forward HTTP requests to a leader or owner that runs.
	forwardUnreachable = kind{"forward-unreachable", problem, aboutNodes, unhealthy}
	// For 30 s, no leader or owner has served the HTTP requests that the node forwards.
	forwardUnserved = kind{"forward-unserved", notice, aboutNodes, 0}
)

// maxVacancies keeps the status small when a program has a group for each tenant.
const maxVacancies = 10

// UnreachableHolder is a leader or shard owner whose message port has not answered for longer than
// a takeover takes.
type UnreachableHolder struct {
	Name   string
	Addr   string   // of the port; "" if it has none
	Duties []string // for which requests have failed
}

// unreachableHolders reports the nodes to which package forward cannot pass requests. This node
// stays ready, because all other nodes probably have the same finding.
func (d *diagnosis) unreachableHolders(n *Node) {
	for _, h := range n.UnreachableHolders {
		f := d.add(forwardUnreachable, h.Name, "HTTP requests for %s cannot be forwarded to %s", phrase.Some(h.Duties), h.Name)
		if h.Addr == "" {
			f.remedy("check that both nodes have a message port")
		} else {
			f.remedy("allow TCP to its message port, %s, or stop that node so that another one takes over", h.Addr)
		}
	}
}

// Vacancy is a group or set whose HTTP requests have found no server for longer than a takeover takes.
type Vacancy struct {
	Name    string
	IsSet   bool
	Shard   int    // one of the shards that no node serves
	Holder  string // of the group or that shard; "" if there is none
	Mistake string // the error, if this node has declared the set incorrectly
}

// String returns the text of the finding.
func (v Vacancy) String() string { return v.finding().Text }

func (v Vacancy) finding() Finding {
	what, part, role, call := "group", "the group", "leader", "Lead"
	if v.IsSet {
		what, part, role, call = "set", fmt.Sprint("shard ", v.Shard), "owner", "Run"
	}

	f := forwardUnserved.finding("", "HTTP requests for %s %q are not served", what, v.Name).of(v.Name)
	switch {
	case v.Mistake != "":
		f.because(v.Mistake).remedy("correct the set that the program passes to forward.Owner")
	case v.Holder == "":
		f.because(part+" has no "+role).
			remedy("check that the replicas call %s with this name, and that it has not returned an error", call)
	default:
		f.blame(v.Holder).
			because(fmt.Sprintf("%s is the %s of %s, and does not call Serve", v.Holder, role, part)).
			remedy("check whether its function in %s still loads, keeps failing, or is from a version without forwarding", call)
	}
	return *f
}

// vacancies reports the groups and sets whose requests no node serves. These findings are notices,
// because a failing status would block the deployment that fixes the program.
func (d *diagnosis) vacancies(n *Node) {
	for _, v := range n.Vacancies[:min(len(n.Vacancies), maxVacancies)] {
		d.notices = append(d.notices, v.finding())
	}
}
