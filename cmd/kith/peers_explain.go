package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
)

func (a *app) peersExplainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain",
		Short: "compare what the lists, gossip and consensus know about each peer",
		Long: `Shows for each peer whether the cluster has agreed on it (LIST), whether the agent's own
peers file has it (FILE), whether gossip sees it, and what it counts as in consensus: a
voter, a learner with a copy of the state but no vote, or a node that joins. Every
difference between them follows in words, with the remedy.

It asks one running agent. Only the leader's agent shows which changes of the members
are pending, and why. The exit code is 3 if there is a difference, a conflict or a
pending change.`,
		Example: `  kith peers explain
  kith peers explain --api 10.0.0.1:2033 --token-file token --json`,
		Args: cobra.NoArgs,
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		e, err := c.ExplainPeers(ctx)
		if err != nil {
			return err
		}
		differs := func(p client.PeerExplanation) bool { return len(p.Differences) > 0 }
		agree := len(e.Conflicts)+len(e.Pending) == 0 && !slices.ContainsFunc(e.Peers, differs)
		return a.printChecked(e, agree, exitUnhealthy, func() { a.printExplanation(e) })
	})
}

func (a *app) printExplanation(e client.Explanation) {
	t := newTable("PID", "NAME", "ADDRESS", "LIST", "FILE", "GOSSIP", "CONSENSUS")
	var lines []string
	hasFile, joined := false, false
	for _, p := range e.Peers {
		hasFile, joined = hasFile || p.InFile, joined || p.Agreed && !p.InFile
		seen := either(p.Gossip == "", client.StatusAbsent, p.Gossip)
		role := either(p.Name == e.Leader && p.Consensus == "voter", "voter, leader", p.Consensus)
		t.add(p.PID, p.Name, orDash(p.Address), either(p.Agreed, cell{"yes", plain}, cell{"no", doubt}), either(p.InFile, "yes", "no"), cell{seen, statusStyles[seen]}, either(role == "", cell{"no member", doubt}, cell{role, plain}))
		for _, d := range p.Differences {
			lines = append(lines, p.Name+": "+d)
		}
	}
	a.printTable(t)
	for _, c := range e.Conflicts {
		lines = append(lines, "a change was not applied: "+c)
	}
	for _, p := range e.Pending {
		lines = append(lines, "the leader waits: "+p)
	}
	if len(lines) == 0 {
		a.say("\nthe lists, gossip and consensus agree")
	} else {
		a.say("\n- %s", strings.Join(lines, "\n- "))
	}
	if hasFile && joined {
		a.say("Peers that are not in this agent's file take part all the same, until `kith peers remove` removes them.")
	}
}
