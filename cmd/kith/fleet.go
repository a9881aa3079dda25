package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
)

// maxRows is the length up to which a table of nodes is shown in full without --all.
const maxRows = 12

// Ranks of the rows of a table of nodes.
const (
	rankVoter = iota
	rankProblem
	rankSelf
	rankOther
)

// fold returns the rows of a table of nodes, and the nodes that it leaves out. A long table lists
// the voters first, then nodes with problems and this agent. It lists the other nodes only if all
// is set.
func fold[T any](nodes []T, all bool, rank func(T) int) (rows, rest []T) {
	if len(nodes) <= maxRows {
		return nodes, nil
	}

	rows = slices.Clone(nodes)
	slices.SortStableFunc(rows, func(a, b T) int { return cmp.Compare(rank(a), rank(b)) })
	if i := slices.IndexFunc(rows, func(n T) bool { return rank(n) == rankOther }); i >= 0 && !all {
		return rows[:i], rows[i:]
	}
	return rows, nil
}

func rankOfNode(n client.NodeInfo) int {
	switch {
	case n.Voter:
		return rankVoter
	case n.Missing() || n.Unreachable || n.Drains != "" || n.FilePID != 0 || n.FileAddress != "":
		return rankProblem
	case n.Self:
		return rankSelf
	}
	return rankOther
}

// otherNodes sums up the nodes that a table leaves out, one line for each kind.
func otherNodes(nodes []client.NodeInfo) string {
	type kind struct{ noun, status, version string }
	counts := make(map[kind]int)
	for _, n := range nodes {
		counts[kind{either(n.Observer, "more observer", "more node"), n.Status, n.Version}]++
	}

	var text strings.Builder
	for _, k := range slices.SortedFunc(maps.Keys(counts), func(a, b kind) int {
		return cmp.Or(cmp.Compare(a.noun, b.noun), cmp.Compare(a.status, b.status), phrase.CompareVersions(a.version, b.version))
	}) {
		fmt.Fprintf(&text, "%s: %s, version %s\n", phrase.Count(counts[k], k.noun), k.status, orDash(k.version))
	}
	return clean(text.String()) + "kith nodes --all lists them.\n"
}
