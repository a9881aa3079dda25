package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

// recoverAdvice returns the remedy for a majority that does not return. kith recover discards
// writes, and creates a second cluster if the majority is still running. So the advice mentions
// that command only if stopped is true, which means that the voters have certainly stopped. Silent
// voters may merely be cut off.
func recoverAdvice(stopped bool) advice {
	if stopped {
		return advice{"if a majority of the voters is lost for good, stop the other nodes, and on the one with the newest state run", "kith recover"}
	}
	return advice{text: "run `kith doctor` on other machines, too; only if a majority of the voters is lost for good, " +
		`follow "The majority is lost" in docs/operations.md`}
}

// once returns the advice for a lost majority, or none if an earlier finding has such advice.
func (d *diagnosis) once(a advice) advice {
	if d.advised || a.command != "" && d.has(func(f Finding) bool { return f.Command == a.command }) {
		return advice{}
	}

	d.advised = true
	return a
}

// resetAdvice replaces recoverAdvice for a removed node. Such a node waits for former voters, while
// its cluster continues without them.
func resetAdvice(s kithtype.Status) advice {
	return advice{fmt.Sprintf("to add %s again, stop it, and start it after you have run", s.Name), "kith reset --dir " + phrase.Word(s.Dir)}
}

// majorityAdvice returns the remedy for a majority that does not return. If the node knows no
// voters, because it has no state, all listed peers count.
func (n *Node) majorityAdvice() advice {
	if n.RemovalWitness != "" {
		return resetAdvice(n.Status)
	}
	if n.waitsAsCopy() {
		return movedAdvice
	}
	if len(n.changedVoters()) > 0 {
		return changedAdvice
	}

	voters, stopped := Voters(n.Consensus), 0
	for _, m := range n.Missing {
		if m.Stopped && (len(voters) == 0 || slices.Contains(voters, m.Name)) {
			stopped++
		}
	}

	return recoverAdvice(stopped > 0 && 2*stopped >= cmp.Or(len(voters), n.List.Listed))
}
