package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/node/clientlist"
	"github.com/kith-go/kith/internal/raft/recovery"
)

// newCluster holds the flags of the commands that start a new cluster from existing state, or
// prepare the other nodes for that cluster.
type newCluster struct {
	*app
	dir, name string
	yes       bool
	replace   bool
	stdinUsed bool // the backup came from standard input, so answers must come from the terminal
}

func (a *app) restoreCommand() *cobra.Command {
	n := newCluster{app: a}
	cmd := &cobra.Command{
		Use:     "restore FILE --dir DIR --name NAME",
		GroupID: groupNode,
		Short:   "begin a new cluster with a backup",
		Long: `Creates the state directory of a node from a backup. The node is the first member of a new
cluster; the others join it with empty state directories.

Keys, events, limits and the list of peers are those of the backup. Sessions have ended,
with their locks and ephemeral keys. Revisions continue far above all earlier ones, so
fencing tokens keep growing. The clients of "kith clients add" are those of the backup
too: remove again those that you have removed since, and add the newer ones.

Background jobs that had not ended at the time of the backup run again. The command says
how many.

FILE may be a pipe, or "-" for standard input; no copy of it is written to a disk. The
directory must be empty, unless --replace is given: then the node's former state stays in
it, in files whose names end in ".lost-" and the time. Run this as the user that runs the
agent, or give that user the new directories afterwards. No agent needs to run.

DIR is the node's --dir or Config.Dir. A node without that setting logs its directory when
it starts. If the command is interrupted, run it again.`,
		Example: `  kith restore /var/backups/kith --dir /var/lib/kith/shop/alpha --name alpha
  gunzip < kith.gz | kith restore - --dir /var/lib/kith/shop/alpha --name alpha --yes
  kith agent --name alpha --dir /var/lib/kith/shop/alpha`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if n.dir == "" || n.name == "" {
				return usageError(errors.New("give --dir, the state directory to create, and --name, the node that it is for"))
			}
			return n.restore(cmd.Context(), args[0])
		},
	}
	cmd.Flags().StringVar(&n.name, "name", "", "`name` of the node in the peers file")
	cmd.Flags().BoolVar(&n.replace, "replace", false, "set aside the state that the directory has, once the backup is verified")
	n.add(cmd)
	return cmd
}

func (a *app) recoverCommand() *cobra.Command {
	n := newCluster{app: a}
	cmd := &cobra.Command{
		Use:     "recover --dir DIR",
		GroupID: groupNode,
		Short:   "begin a new cluster with the state of one node, when the majority is lost",
		Long: `Use this only if a majority of the voters is lost for good. It begins a new cluster with
the state directory of a node that is left, which must not run. The others join with
empty state directories. What is different in the new cluster is as for "kith restore".

If several nodes are left, run it on each of them without --yes, and continue where the
log is the longest: highest term, then highest index. Acknowledged writes that only lost
nodes had are lost.

The former state stays in the directory, in files whose names end in ".lost-" and the
time. Run this as the user that runs the agent.`,
		Example: `  kith recover --dir /var/lib/kith/shop/alpha`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if n.dir == "" {
				return usageError(errors.New("give --dir, the state directory of the node; its log names it when the node starts"))
			}
			return n.recover(cmd.Context())
		},
	}
	n.add(cmd)
	return cmd
}

func (a *app) resetCommand() *cobra.Command {
	n := newCluster{app: a}
	cmd := &cobra.Command{
		Use:     "reset --dir DIR",
		GroupID: groupNode,
		Short:   "set aside the state of a node, so that it joins as a new member",
		Long: `Makes the state directory of a node, which must not run, as good as empty. Use it on the
other nodes after "kith restore" or "kith recover": their state belongs to the former
cluster. A cluster that needs this node for its majority stops.

The former state stays in the directory, in files whose names end in ".lost-" and the
time. Run this as the user that runs the agent.`,
		Example: `  kith reset --dir /var/lib/kith/shop/bravo`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if n.dir == "" {
				return usageError(errors.New("give --dir, the state directory of the node; its log names it when the node starts"))
			}
			return n.reset(cmd.Context())
		},
	}
	n.add(cmd)
	return cmd
}

func (n *newCluster) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&n.dir, "dir", "", "state `directory` of the node")
	cmd.Flags().BoolVar(&n.yes, "yes", false, "do not ask")
}

func (n *newCluster) restore(ctx context.Context, path string) error {
	if files, err := os.ReadDir(path); err == nil && !isStdin(path) {
		return usageError(fmt.Errorf("%s is a directory: name a backup%s", path, listFiles(path, files)))
	}

	n.stdinUsed = isStdin(path)
	b, err := n.readBackup(ctx, path)
	if err != nil {
		return err
	}

	err = recovery.CheckDirectory(n.dir, n.replace)
	if errors.Is(err, recovery.ErrHasState) {
		return fmt.Errorf("%w; name a new directory, or add --replace", err)
	}
	if err != nil {
		return err
	}
	n.note("%s has %s.", backupName(path), describeBackup(b.Info))
	if err := n.confirmStart(ctx, n.name, "Changes after the backup are lost."); err != nil {
		return err
	}

	open := b.CreateDirectory
	if n.replace {
		open = b.ReplaceDirectory
	}
	d, err := open(n.dir, n.name)
	if err != nil {
		return err
	}
	defer d.Close()
	return n.start(d)
}

// listFiles returns a line for each file of a directory, because a container has no ls.
func listFiles(dir string, files []os.DirEntry) (text string) {
	for _, f := range files {
		if f.Type().IsRegular() && !strings.HasPrefix(f.Name(), ".") {
			text += "\n  " + filepath.Join(dir, f.Name())
		}
	}
	return either(text == "", "; it has none", ":"+text)
}

func (n *newCluster) recover(ctx context.Context) error {
	d, err := recovery.OpenDirectory(n.dir)
	if err != nil {
		return err
	}
	defer d.Close()
	n.note("%s is the state of %s in cluster %s: term %d, index %d, %s.", n.dir, d.Name, d.State.Cluster().GetId(),
		d.State.Term(), d.State.Index(), phrase.Count(d.State.Len(), "key"))
	const warning = "Do this only if a majority of the voters is lost for good: if they return, two clusters exist."
	if err := n.confirmStart(ctx, d.Name, warning); err != nil {
		return err
	}
	return n.start(d)
}

func (n *newCluster) reset(ctx context.Context) error {
	former, err := recovery.Reset(n.dir, func() error {
		n.note("The node of %s will lose its state and its vote, and join as a new member.", n.dir)
		return n.confirm(ctx)
	})
	if err != nil {
		return err
	}

	result := struct {
		Dir    string `json:"dir"`
		Former string `json:"former"`
	}{n.dir, former}
	return n.print(result, func() { n.say("the former state is now %s", former) })
}

// confirmStart asks the user whether to begin a cluster with this first member.
func (n *newCluster) confirmStart(ctx context.Context, name, warning string) error {
	n.note("A new cluster will begin with it. Its first member is %s.\n%s", name, warning)
	return n.confirm(ctx)
}

// start begins the cluster.
func (n *newCluster) start(d *recovery.Directory) error {
	former, err := d.StartCluster(time.Now())
	if err != nil {
		return err
	}

	var clients []string
	for item := range d.State.Range(clientlist.Prefix, "") {
		clients = append(clients, strings.TrimPrefix(item.Key, clientlist.Prefix))
	}
	jobs, queues := pendingJobs(d.State)
	result := struct {
		Cluster  string `json:"cluster"`
		Revision uint64 `json:"revision"`
		Name     string `json:"name"`
		Dir      string `json:"dir"`
		Former   string `json:"former,omitempty"`
		Jobs     int    `json:"jobs,omitempty"`
	}{d.State.Cluster().GetId(), d.State.Revision(), d.Name, d.Path, former, jobs}
	return n.print(result, func() {
		n.say("%s is the first member of the new cluster %s, at revision %d", d.Name, result.Cluster, result.Revision)
		if former != "" {
			n.say("its former state is now %s", former)
		}
		if len(clients) > 0 {
			n.say("it admits the ZeroMQ clients %s: remove again those that were removed after this state", strings.Join(clients, ", "))
		}
		if jobs > 0 {
			n.say("%s will run when workers start, even if they have run in the former cluster: %s", phrase.Count(jobs, "job"), phrase.Some(queues))
		}
		n.say("\nNext:\n  1. On all other nodes, remove the state directory, or run kith reset: it belongs to the former cluster.\n"+
			"  2. Start %s, and check that it logs the state directory %s.\n"+
			"  3. Then start the others. They join as new members.", d.Name, phrase.Word(d.Path))
		if top, uid := belowOtherUser(d.Path); top != "" {
			n.say("\nUser ID %[2]d cannot read this state. If %[1]s runs as that user, it may start empty: first run `chown -R %[2]d %[3]s`.",
				d.Name, uid, phrase.Word(top))
		}
	})
}

// belowOtherUser searches from dir upwards for a directory whose parent belongs to another user,
// not counting root. It returns that directory and the user, or "" if there is none. systemd
// corrects the owners in a state directory only if the directory itself has the wrong owner.
func belowOtherUser(dir string) (top string, uid int) {
	top, _ = filepath.Abs(dir) // the command has just used that path
	for ; top != filepath.Dir(top); top = filepath.Dir(top) {
		info, err := os.Stat(filepath.Dir(top))
		if err != nil {
			break
		}
		if uid, _ := safefile.Owner(info); uid > 0 && uid != os.Geteuid() {
			return top, uid
		}
	}
	return "", 0
}

// confirm asks the user to continue.
func (n *newCluster) confirm(ctx context.Context) error {
	if n.yes {
		return nil
	}

	answers := n.stdin
	if n.stdinUsed && isTerminal(n.stderr) {
		if tty, err := os.Open("/dev/tty"); err == nil {
			defer tty.Close()
			answers = tty
		}
	}
	if !isTerminal(answers) {
		return usageError(errors.New("nothing was changed: add --yes to continue"))
	}

	fmt.Fprint(n.stderr, "Continue? [y/N] ")
	answer, _ := interruptible(ctx, func() (string, error) { return bufio.NewReader(answers).ReadString('\n') })
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer != "y" && answer != "yes" {
		return errors.New("nothing was changed")
	}
	return nil
}
