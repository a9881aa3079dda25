package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/kithtype"
)

// Report is the checkup of a node, as another node has received it.
type Report struct {
	kithtype.Checkup
	// Ahead is how far its clock is ahead of this machine's, less the time that the reply took.
	Ahead time.Duration
}

// Healthy reports whether all findings have the level OK.
func Healthy(findings []kithtype.Finding) bool {
	return !slices.ContainsFunc(findings, func(f kithtype.Finding) bool { return f.Level != kithtype.LevelOK })
}

// diagnosis collects findings about the nodes of a cluster.
type diagnosis struct {
	nodes    []Report
	findings []kithtype.Finding
	blocked  []string // nodes that run, and whose control port no other one reaches
}

// report returns the checkup of a node, nil if it has sent none.
func (d *diagnosis) report(name string) *Report {
	if i := slices.IndexFunc(d.nodes, func(n Report) bool { return n.Status.Name == name }); i >= 0 {
		return &d.nodes[i]
	}
	return nil
}

// Diagnose compares the checkups of the nodes that have answered, of which there is at least one.
// silent are the names of the other peers.
func Diagnose(nodes []Report, silent []string) []kithtype.Finding {
	d := &diagnosis{nodes: nodes}
	d.faults()
	d.connections(silent)
	d.untried(silent)
	switch {
	case slices.ContainsFunc(d.findings, func(f kithtype.Finding) bool { return f.About == aboutDNS && f.Level == kithtype.LevelProblem }):
	case d.partial():
		d.fine(aboutConnections, "the nodes that were asked reach the voters on all ports")
	default:
		d.fine(aboutConnections, "all nodes reach each other on all ports")
	}

	d.quorum()
	d.versions()
	d.clocks()
	d.disks()
	d.files()
	d.quota()
	d.memory()
	d.timeouts()
	return d.findings
}

// DiagnosePeers returns what is wrong with the control ports of c.Peers. It is for programs that
// have tried them without a node.
func DiagnosePeers(c kithtype.Checkup) []kithtype.Finding {
	d := &diagnosis{nodes: []Report{{Checkup: c}}}
	d.connections(nil)
	d.fine(aboutConnections, "the control ports of all peers answer")
	return d.findings
}

func (d *diagnosis) add(level, about, format string, args ...any) {
	d.findings = append(d.findings, kithtype.Finding{Level: level, About: about, Text: fmt.Sprintf(format, args...)})
}

// fine adds a finding that all is well, unless there is another one about the same.
func (d *diagnosis) fine(about, format string, args ...any) {
	if !slices.ContainsFunc(d.findings, func(f kithtype.Finding) bool { return f.About == about }) {
		d.add(kithtype.LevelOK, about, format, args...)
	}
}

// faults adds what nodes say about themselves.
func (d *diagnosis) faults() {
	by, names := make(map[string][]string), []string{}
	for _, n := range d.nodes {
		names = append(names, n.Status.Name)
		for _, f := range n.Faults {
			by[f] = append(by[f], n.Status.Name)
		}
	}

	for _, text := range slices.Sorted(maps.Keys(by)) {
		d.add(kithtype.LevelProblem, "nodes", "%s: %s", phrase.Some(by[text]), text)
	}

	d.warnings()
	d.leaderless()

	d.fine("nodes", "%s: no problems of their own", phrase.Some(names))
}

// warnings adds what nodes say about their configuration. What more than three say is one finding.
func (d *diagnosis) warnings() {
	by := make(map[string][]string)
	for _, n := range d.nodes {
		for _, w := range n.Warnings {
			by[w] = append(by[w], n.Status.Name)
		}
	}

	for _, n := range d.nodes {
		for _, w := range n.Warnings {
			if len(by[w]) <= 3 {
				d.add(kithtype.LevelWarning, "nodes", "%s: %s", n.Status.Name, w)
			} else if by[w][0] == n.Status.Name {
				d.add(kithtype.LevelWarning, "nodes", "%s: %s", phrase.Some(by[w]), w)
			}
		}
	}
}

// versions adds a warning if the nodes run several.
func (d *diagnosis) versions() {
	by := make(map[string][]string)
	for _, n := range d.nodes {
		by[n.Status.Version] = append(by[n.Status.Version], n.Status.Name)
	}

	var parts []string
	for _, version := range slices.Sorted(maps.Keys(by)) {
		parts = append(parts, version+" on "+phrase.Some(by[version]))
	}

	if len(parts) > 1 {
		d.add(kithtype.LevelWarning, "versions", "the nodes run several versions: %s; install the newest everywhere, one node after the other", strings.Join(parts, ", "))
	}

	d.fine("versions", "%s", strings.Join(parts, ""))
}
