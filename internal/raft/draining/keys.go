// Package draining is what work needs to know about drains. A draining node is the last choice for
// work: it hands its work to fit nodes, which are those that do not drain, if there are any.
//
// Each node decides for itself whether it drains (package drainer), and says so in a key of its
// session. The keys are ordinary ones, so a node that does not know them counts as fit. A drain only
// makes holders let go, so no safety rule depends on it.
//
// A piece of work follows its own node through a [Node], and asks [IsFit] or [TakesWork] about others.
package draining

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
)

// Prefix begins all keys about drains. The name of a node follows each of the longer prefixes.
const (
	Prefix = "kith/drain/"
	// MaintenancePrefix is for an operator's request to drain. The value is [OfPeer] or empty.
	MaintenancePrefix = Prefix + "maintenance/"
	// RemovalPrefix is for the announcement of a removal, which has a TTL. The value is the cause.
	RemovalPrefix = Prefix + "removal/"
	// ReportPrefix is for a draining node's own kithtype.Drain, in JSON.
	ReportPrefix = Prefix + "nodes/"
	// ChecksPrefix is for the results of a node's checks. They exist only while a check makes some node drain.
	ChecksPrefix = Prefix + "checks/"
)

// OfPeer is the value of a request to drain a peer, as opposed to an observer.
const OfPeer = "peer"

// MaintenanceReason describes kithtype.DrainMaintenance.
const MaintenanceReason = "an operator has drained it"

// KnownTo reports whether a release of kith can drain. An unknown release, "", is assumed to.
func KnownTo(version string) bool {
	release, _, _ := strings.Cut(version, "-")
	return version == "" || phrase.CompareVersions(release, "0.14.0") >= 0
}

// IsFit reports whether a node has not said that it drains. It does not allocate much.
func IsFit(m *state.Machine, node string) bool {
	_, drains := m.Get(ReportPrefix + node)
	return !drains
}

// IsFitSession is [IsFit] for the node that owns a session, or that has opened it for a client.
func IsFitSession(m *state.Machine, session uint64) bool {
	node, _ := m.SessionOwner(session)
	return IsFit(m, node)
}

// TakesWork reports whether a node should get calls, jobs and other work that is spread over all
// nodes. That is true for a fit node, and for one whose fault is shared (kithtype.Drain.Shared).
func TakesWork(m *state.Machine, node string) bool {
	d := Report(m, node)
	return !d.Active() || d.Shared
}

// Report returns what a node has said about its drain, which is zero for a fit node.
func Report(m *state.Machine, node string) kithtype.Drain {
	if item, ok := m.Get(ReportPrefix + node); ok {
		return decode(item)
	}
	return kithtype.Drain{}
}

// Reports iterates over the reports of all nodes, by name.
func Reports(m *state.Machine) iter.Seq[kithtype.Drain] {
	return func(yield func(kithtype.Drain) bool) {
		for item := range m.Range(ReportPrefix, "") {
			if !yield(decode(item)) {
				return
			}
		}
	}
}

func decode(item state.Item) (d kithtype.Drain) {
	_ = json.Unmarshal(item.Value, &d) // a damaged report has no causes; its node writes it again
	d.Node = strings.TrimPrefix(item.Key, ReportPrefix)
	return d
}

// All returns the reports, and the requests of operators that no node has confirmed, sorted by node.
func All(m *state.Machine) []kithtype.Drain {
	all := slices.Collect(Reports(m))
	for item := range m.Range(MaintenancePrefix, "") {
		if node := strings.TrimPrefix(item.Key, MaintenancePrefix); IsFit(m, node) {
			all = append(all, kithtype.Drain{Node: node, Causes: []kithtype.DrainCause{kithtype.DrainMaintenance}, Reason: MaintenanceReason})
		}
	}

	slices.SortFunc(all, func(a, b kithtype.Drain) int { return cmp.Compare(a.Node, b.Node) })
	return all
}
