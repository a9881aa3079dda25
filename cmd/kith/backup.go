package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/node/autobackup"
	"github.com/kith-go/kith/internal/raft/recovery"
)

func (a *app) backupCommand() *cobra.Command {
	var verify bool
	cmd := &cobra.Command{
		Use:     "backup FILE",
		GroupID: groupNode,
		Short:   "copy the replicated state to a file, or verify such a file",
		Long: `Copies all keys, and everything else that the nodes share, to a file as of one revision.
The cluster continues meanwhile. The file is replaced only when the copy is complete. It
is readable by its owner only: it has all values, and is not encrypted. "-" is standard
output. A terminal shows the progress. On the disk of the agent's state, kith refuses a
FILE that would take the space of the log; "-" is not checked.

With --verify it reads an existing file instead, "-" for standard input, and says what is
in it. No agent is needed for that. "kith restore" begins a new cluster with the file.`,
		Example: `  kith backup /var/backups/kith
  kith backup --verify /var/backups/kith
  kith backup - | gzip | ssh vault 'cat > kith.gz'
  ssh vault cat kith.gz | gunzip | kith backup --verify -`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&verify, "verify", false, "check an existing file completely")
	a.agentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := args[0]
		if verify {
			return a.verifyBackup(cmd.Context(), path)
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()

		if path == "-" || path == "/dev/stdout" {
			return a.copyBackup(cmd.Context(), c, a.stdout)
		}
		if stat, err := os.Stat(path); err == nil && stat.Mode()&fs.ModeNamedPipe != 0 {
			return a.pipeBackup(cmd.Context(), c, path)
		}

		if err := checkBackupSpace(cmd.Context(), c, path); err != nil {
			return fmt.Errorf("%w: free some space, or use another disk", err)
		}

		info, err := a.saveBackup(cmd.Context(), c, path)
		if err != nil {
			return err
		}
		return a.print(info, func() { a.say("wrote %s: %s", path, describeBackup(info)) })
	}
	return cmd
}

// backupFlags adds the flags of an agent's scheduled backups.
func backupFlags(f *pflag.FlagSet, b *kith.Backups) {
	f.StringVar(&b.Dir, "backup-dir", "", "`directory` for scheduled backups; of the nodes that share it, one makes each backup")
	timeFlag(f, &b.Every, "backup-every", "`time` between scheduled backups (default 1h)")

	usage := fmt.Sprintf("`number` of scheduled backups that stay in the directory (default %d)", kith.DefaultBackupKeep)
	f.Func("backup-keep", usage, func(text string) (err error) {
		if b.Keep, err = strconv.Atoi(text); err != nil || b.Keep < 1 {
			return errors.New("give a whole number, 1 or more")
		}
		return nil
	})
}

// copyBackup writes a backup to w.
func (a *app) copyBackup(ctx context.Context, c *client.Client, w io.Writer) error {
	progress := a.showProgress("copied", 0)
	defer progress.end()

	return c.Backup(ctx, io.MultiWriter(w, progress))
}

// pipeBackup writes a backup to a named pipe, for example from a process substitution.
func (a *app) pipeBackup(ctx context.Context, c *client.Client, path string) error {
	pipe, err := interruptible(ctx, func() (*os.File, error) { return os.OpenFile(path, os.O_WRONLY, 0) })
	if err != nil {
		return err
	}
	return errors.Join(a.copyBackup(ctx, c, pipe), pipe.Close())
}

// checkBackupSpace returns an error if a backup at path would take space that the agent needs.
func checkBackupSpace(ctx context.Context, c *client.Client, path string) error {
	status, err := c.Status(ctx)
	if err != nil || status.Consensus == nil {
		return nil // the backup may still work, or will fail with a better error
	}
	return autobackup.CheckSpace(filepath.Dir(path), status.Dir, status.Consensus.ConsensusStatus)
}

// saveBackup replaces the file at path by a backup that was verified.
func (a *app) saveBackup(ctx context.Context, c *client.Client, path string) (info recovery.Info, err error) {
	err = safefile.ReplaceWith(path, 0o600, func(f *os.File) error {
		if err := a.copyBackup(ctx, c, f); err != nil {
			return err
		}

		b, err := recovery.Open(f, fileSize(f))
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		info = b.Info
		return nil
	})
	return info, err
}

// isStdin reports whether the argument for a backup means standard input.
func isStdin(path string) bool { return path == "-" || path == "/dev/stdin" }

// backupName returns the name of a backup in messages.
func backupName(path string) string { return either(isStdin(path), stdinName, path) }

// readBackup reads and verifies a backup in one pass, so path may be a pipe.
func (a *app) readBackup(ctx context.Context, path string) (*recovery.Backup, error) {
	source := a.stdin
	if !isStdin(path) {
		f, err := interruptible(ctx, func() (*os.File, error) { return os.Open(path) })
		if err != nil {
			return nil, err
		}
		defer f.Close()
		source = f
	}
	if isTerminal(source) {
		return nil, usageError(fmt.Errorf("%s is a terminal: name a file, or pipe the backup into kith", backupName(path)))
	}

	progress := a.showProgress("read", fileSize(source))
	defer progress.end()

	b, err := interruptible(ctx, func() (*recovery.Backup, error) { return recovery.Read(io.TeeReader(source, progress)) })
	if err != nil {
		return nil, fmt.Errorf("%s: %w", backupName(path), err)
	}
	return b, nil
}

// fileSize returns the size of a regular file, and 0 for anything else.
func fileSize(r io.Reader) int64 {
	if f, ok := r.(*os.File); ok {
		if stat, err := f.Stat(); err == nil && stat.Mode().IsRegular() {
			return stat.Size()
		}
	}
	return 0
}

// interruptible returns the results of fn, which may block on a pipe or a terminal. If ctx ends
// first, it abandons fn, because the process is about to exit.
func interruptible[T any](ctx context.Context, fn func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = fn()
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, errInterrupted
	}
}

func (a *app) verifyBackup(ctx context.Context, path string) error {
	b, err := a.readBackup(ctx, path)
	if err != nil {
		return err
	}

	return a.print(b.Info, func() {
		t := newTable()
		t.add("cluster ID", b.Cluster)
		t.add("revision", b.Revision)
		t.add("keys", b.Keys)
		t.add("time", b.Time.Format(time.RFC3339))
		t.add("version", b.Version)
		a.printTable(t)
	})
}

func describeBackup(i recovery.Info) string {
	return fmt.Sprintf("%s at revision %d of cluster %s, %s", phrase.Count(i.Keys, "key"), i.Revision, i.Cluster, i.Time.Format(time.RFC3339))
}

func (a *app) transferLeaderCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "transfer-leader [NAME]",
		GroupID: groupNode,
		Short:   "make another voter the leader",
		Long: `Makes the named voter the leader of the cluster, or any other voter than the present
leader, for example before you stop a machine. Writes wait a moment; none fails. A node
that is stopped with SIGTERM does this by itself.`,
		Example: `  kith transfer-leader
  kith transfer-leader bravo`,
		Args: cobra.MaximumNArgs(1),
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		name := ""
		if len(args) == 1 {
			if name = args[0]; name == "" {
				return usageError(errors.New("NAME is empty"))
			}
		}
		leader, err := c.TransferLeader(ctx, name)
		if err != nil {
			return err
		}
		return a.print(client.Leader{Leader: leader}, func() { a.say("%s is the leader", leader) })
	})
}
