package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/membership"
)

func (a *app) nodesCommand() *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:     "nodes",
		GroupID: groupNode,
		Short:   "list the nodes and their state",
		Long: `Lists the nodes that gossip knows and those of the peers file, as one running agent sees
them. A peer of the file that was never seen is "absent". Observers are listed while they
run. Of more than 12 nodes it shows the voters and the problems, and counts the others;
--all and --json list every node.

Ends with code 3 if a peer of the file is not alive. With --watch it continues until it
is interrupted, which is exit code 0, or until the agent ends (code 4). On a terminal it
redraws the table. Elsewhere it prints a line for every change, or with --json an object,
the first one for the initial state.`,
		Example: `  kith nodes
  kith nodes --tags
  kith nodes --watch
  kith nodes --json --api 10.0.0.1:2033 --token-file token | jq '.nodes[].name'`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "continue and show every change")
	cmd.Flags().BoolVar(&a.allNodes, "all", false, "list every node of a large cluster")
	cmd.Flags().BoolVar(&a.showTags, "tags", false, "show the tags of each node")
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		if watch && a.showTags {
			return usageError(errors.New("--watch does not follow tags; give either --watch or --tags"))
		}
		if watch {
			return a.watchNodes(ctx, c)
		}
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return err
		}
		complete := !slices.ContainsFunc(nodes.Nodes, client.NodeInfo.Missing)
		return a.printChecked(nodes, complete, exitUnhealthy, func() {
			now := time.Now()
			io.WriteString(a.stdout, a.nodesTable(nodes, func(t time.Time) string { return ago(t, now) }))
		})
	})
}

var statusStyles = map[string]style{
	membership.StatusAlive.String():   good,
	membership.StatusLeaving.String(): doubt,
	membership.StatusLeft.String():    doubt,
	membership.StatusFailed.String():  bad,
	client.StatusAbsent:               bad,
}

const invalidPeersFile = "the newest peers list is invalid or unavailable, the last valid one stays in effect: see kith status"

// nodesTable returns a table of the nodes; since formats the time of their last change of state.
func (a *app) nodesTable(nodes client.Nodes, since func(time.Time) string) string {
	hasFile := slices.ContainsFunc(nodes.Nodes, func(n client.NodeInfo) bool { return n.InPeersFile })
	zones := slices.ContainsFunc(nodes.Nodes, func(n client.NodeInfo) bool { return n.Zone != "" })
	t := newTable("PID", "NAME", "STATUS", "ADDRESS", "ZONE", "RTT", "SINCE", "VERSION", "TAGS", "NOTE")
	rows, rest := fold(nodes.Nodes, a.allNodes, rankOfNode)
	mixed := zones || len(nodes.Nodes) > maxRows || slices.ContainsFunc(rows, func(n client.NodeInfo) bool { return n.Observer })
	for _, n := range rows {
		rtt, pid := "-", "-"
		if n.RTT > 0 {
			rtt = span(time.Duration(n.RTT))
		}
		if n.PID != 0 {
			pid = fmt.Sprint(n.PID)
		}
		t.add(pid, n.Name, cell{n.Status, statusStyles[n.Status]}, orDash(n.Address), orDash(n.Zone), rtt,
			since(n.Since), orDash(n.Version), orDash(tagList(n.Tags)), cell{nodeNote(n, hasFile, mixed), faint})
	}
	if !zones {
		t.removeColumn("ZONE")
	}
	if !a.showTags {
		t.removeColumn("TAGS")
	}

	text := t.render(a.paint)
	if len(rest) > 0 {
		text += "\n" + otherNodes(rest)
	}
	if nodes.PeersError != "" {
		text += "\n" + a.paint(invalidPeersFile, doubt) + "\n"
	}
	return text
}

// tagList returns key=value for each tag, sorted by key.
func tagList(tags map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		pairs = append(pairs, phrase.Word(key)+"="+phrase.Word(tags[key]))
	}
	return strings.Join(pairs, ",")
}

// nodeNote returns the last column. Voters are marked only if the table also has non-voters, or has
// zones.
func nodeNote(n client.NodeInfo, hasFile, markVoter bool) string {
	var notes []string
	if n.Voter && markVoter {
		notes = append(notes, "voter")
	}
	if n.Observer {
		notes = append(notes, "observer")
	}
	if n.Self {
		notes = append(notes, "this agent")
	}
	if n.Drains != "" {
		notes = append(notes, "drains: "+n.Drains)
	}
	if hasFile && !n.InPeersFile && !n.Observer {
		notes = append(notes, "not in the peers file")
	}
	if n.FilePID != 0 {
		notes = append(notes, fmt.Sprintf("pid %d in the peers file", n.FilePID))
	}
	if n.FileAddress != "" {
		notes = append(notes, n.FileAddress+" in the peers file")
	}
	if n.Unreachable {
		notes = append(notes, strings.TrimSuffix("unreachable from here: "+n.Reason, ": "))
	}
	return strings.Join(notes, "; ")
}

// watchNodes shows every change until ctx is done.
func (a *app) watchNodes(ctx context.Context, c *client.Client) error {
	const clearScreen = "\x1b[H\x1b[J"
	var lines nodeLines
	for event, err := range c.WatchNodes(ctx) {
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		switch {
		case a.asJSON:
			err = a.printJSON(event, "")
		case a.terminal:
			_, err = fmt.Fprintf(a.stdout, "%s%s  %s  Ctrl-C to stop\n\n%s%s", clearScreen,
				a.paint("kith nodes", strong), c.URL(), a.nodesTable(event.Nodes, timeOfDay), recentChanges(event))
		default:
			_, err = io.WriteString(a.stdout, clean(lines.next(event, time.Now())))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func timeOfDay(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.TimeOnly)
}

// shownChanges returns the changes of event, except that an observer was forgotten, because that
// change immediately follows each departure.
func shownChanges(event client.NodesEvent) []client.NodeChange {
	return slices.DeleteFunc(slices.Clone(event.Changes), func(c client.NodeChange) bool {
		return c.Observer && c.Kind == membership.Forgotten.String()
	})
}

// recentChanges returns the last changes of event for the end of a redrawn table.
func recentChanges(event client.NodesEvent) string {
	text := ""
	changes := shownChanges(event)
	for _, c := range changes[max(0, len(changes)-maxRows):] {
		text += "\n" + clean(nodeLine(c, time.Now()))
	}
	return text
}

// nodeLines formats a stream of events, one line for each change.
type nodeLines struct {
	begun      bool
	peersError string // the last one
}

// next returns the lines for event. The first event has a line for each node.
func (l *nodeLines) next(event client.NodesEvent, now time.Time) string {
	var out strings.Builder
	if event.Skipped > 0 {
		fmt.Fprintf(&out, "%s  (%d changes were missed)\n", timeOfDay(now), event.Skipped)
	}
	for _, c := range shownChanges(event) {
		out.WriteString(nodeLine(c, now))
	}
	if !l.begun {
		for _, n := range event.Nodes.Nodes {
			out.WriteString(nodeLine(client.NodeChange{Kind: n.Status, Name: n.Name, PID: n.PID, Address: n.Address}, now))
		}
	}
	switch {
	case event.PeersError == l.peersError:
	case event.PeersError != "":
		fmt.Fprintf(&out, "%s  %s\n", timeOfDay(now), invalidPeersFile)
	default:
		fmt.Fprintf(&out, "%s  the peers list is current again\n", timeOfDay(now))
	}
	l.begun, l.peersError = true, event.PeersError
	return out.String()
}

func nodeLine(c client.NodeChange, now time.Time) string {
	if !c.Time.IsZero() {
		now = c.Time
	}
	what := c.Kind
	switch c.Kind {
	case client.ListAdded:
		what = "added to the peers file"
	case client.ListRemoved:
		what = "removed from the peers file"
	case client.ListChanged:
		what = "changed in the peers file: " + strings.Join(c.Fields, ", ")
	}
	line := fmt.Sprintf("%s  %s %s", timeOfDay(now), c.Name, what)
	for _, more := range []string{c.Address, c.Reason} {
		if more != "" {
			line += "  " + more
		}
	}
	return line + "\n"
}

// removeColumn removes the column with this heading. Each row must have a cell in it.
func (t *table) removeColumn(heading string) {
	at := slices.IndexFunc(t.rows[0], func(c cell) bool { return c.text == heading })
	for i, row := range t.rows {
		t.rows[i] = slices.Delete(row, at, at+1)
	}
}
