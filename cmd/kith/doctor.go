package main

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/node/doctor"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
)

func (a *app) doctorCommand() *cobra.Command {
	var peersPath, keyFile string
	cmd := &cobra.Command{
		Use:     "doctor",
		GroupID: groupNode,
		Short:   "find out what is wrong with the cluster, or soon will be",
		Long: `Examines the cluster, and says in words what is wrong, with the command that helps: the
peers file and the key, the ports of each node as seen from each other one, large packets,
DNS, nodes that are stalled, behind or busy, the quorum, versions, clocks, disks, file
descriptors, and how much the cluster stores. It also says why the node has chosen its
peers file, its key and its state directory.

One agent asks all nodes, which takes some seconds if a port does not answer. Without an
agent, kith doctor examines the files of this machine, and tries the control ports of all
peers itself.

Of more than nine nodes, the agent asks only the voters, the first nine of the peers list,
and peers that are missing. With --all it asks every node, and tries the ports of each
observer.

Ends with code 0 if all is well, and with code 3 if there is a problem or a warning.
Warnings are about what works now and may fail soon. Notices are reminders or suspicions,
and do not change the code.`,
		Example: `  kith doctor
  kith doctor --api 10.0.0.1:2033 --token-file token
  kith doctor --json | jq -r '.findings[] | select(.level != "ok").text'`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&peersPath, "peers", "", "the peers `file` (default: that of the agent, else searched, see kith peers path)")
	cmd.Flags().StringVar(&keyFile, "key-file", "", "`file` with the cluster key (default $KITH_KEY_FILE, else key beside the peers file)")
	cmd.Flags().BoolVar(&a.allNodes, "all", false, "ask every node of a large cluster")
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		keyFile = cmp.Or(keyFile, a.getenv("KITH_KEY_FILE"))
		d, err := a.diagnose(ctx, c)
		switch {
		case noAgent(err) && ctx.Err() == nil:
			a.note("no agent answers at %s: examining only this machine, and the control ports of the peers", c.URL())
			if remedy := a.localRemedy(""); remedy != "" {
				a.note("%s", remedy)
			}
			files := doctor.Files{Local: a.localFiles(peersPath), Named: peersPath, NamedKey: keyFile, Users: a.nodeUsers()}
			d = client.Diagnosis{Findings: doctor.ExamineMachine(ctx, files), Checkups: []kithtype.Checkup{}}
		case err != nil:
			return err
		case isThisMachine(c.URL()):
			d.Findings = append(a.examineFiles(checkupOf(d), peersPath, keyFile), d.Findings...)
		}
		d.Findings = append(d.Findings, doctor.Explain(checkupOf(d).Locations)...)
		d.Findings, d.Notices = health.SplitNotices(slices.Concat(d.Findings, d.Notices))
		d.Healthy = health.Healthy(d.Findings)
		err = a.print(d, func() { a.printFindings(slices.Concat(d.Findings, d.Notices)) })
		if err == nil && !d.Healthy {
			err = &exitError{code: exitUnhealthy}
		}
		return err
	})
}

// diagnosisTimeout leaves nodes with busy processors the time for their checkups.
const diagnosisTimeout = 30 * time.Second

// diagnose asks an agent to examine the cluster. Only an agent that has answered gets more time than
// for other requests.
func (a *app) diagnose(ctx context.Context, c *client.Client) (client.Diagnosis, error) {
	if _, err := c.Status(ctx); noAgent(err) {
		return client.Diagnosis{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	return either(a.allNodes, c.DiagnoseAll, c.Diagnose)(ctx)
}

// checkupOf returns the checkup of the node that has answered, zero if there is none.
func checkupOf(d client.Diagnosis) kithtype.Checkup {
	for _, c := range d.Checkups {
		if c.Status.Name == d.Node {
			return c
		}
	}
	return kithtype.Checkup{}
}

// examineFiles examines the files of a node on this machine, or the files that the user has named.
func (a *app) examineFiles(c kithtype.Checkup, peersPath, keyFile string) []kithtype.Finding {
	path := peersPath
	if path == "" && filepath.IsAbs(c.Status.PeersPath) { // else it depends on the node's working directory
		path = c.Status.PeersPath
	}
	if path == "" {
		return nil
	}

	files := doctor.Files{Local: a.localFiles(path), Named: path, NamedKey: keyFile, Users: ownersOf(c.Status.Dir)}
	if _, err := os.Stat(path); peersPath == "" && errors.Is(err, fs.ErrNotExist) {
		files.Named = "" // a member restarts without its file, and reports the loss itself
	}
	for _, l := range c.Locations {
		if peersPath == "" && l.What == kithtype.LocationKey && filepath.IsAbs(l.Path) {
			files.Local.Key.Path = l.Path
		}
	}
	return doctor.ExamineFiles(files)
}

// isThisMachine reports whether an agent certainly runs on this machine.
func isThisMachine(api string) bool {
	u, err := url.Parse(api)
	if err != nil || u.Scheme == "unix" {
		return err == nil
	}
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "localhost" || err == nil && ip.IsLoopback()
}

// printFindings prints the problems first, then warnings and notices, then the checks that passed.
func (a *app) printFindings(findings []client.Finding) {
	styles := map[string]style{client.LevelProblem: bad, client.LevelWarning: doubt, client.LevelOK: good}
	order := []string{client.LevelProblem, client.LevelWarning, client.LevelNotice, client.LevelOK}
	findings = slices.Clone(findings)
	slices.SortStableFunc(findings, func(x, y client.Finding) int {
		return cmp.Compare(slices.Index(order, x.Level), slices.Index(order, y.Level))
	})
	t := newTable()
	for _, f := range findings {
		lines := a.findingLines(f)
		t.add(cell{f.Level, styles[f.Level]}, cell{f.About, strong}, lines[0])
		for _, command := range lines[1:] {
			t.add("", "", cell{command, strong})
		}
	}
	a.printTable(t)
}
