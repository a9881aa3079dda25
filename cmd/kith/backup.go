package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/storage/recovery"
	"github.com/kith-go/kith/internal/storage/safefile"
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
output.

With --verify it reads an existing file instead, and says what is in it. No agent is
needed for that. "kith restore" begins a new cluster with the file.`,
		Example: `  kith backup /var/backups/kith
  kith backup --verify /var/backups/kith
  kith backup - | ssh vault 'cat > kith.backup'`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&verify, "verify", false, "check an existing file completely")
	a.agentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path := args[0]
		if verify {
			return a.verifyBackup(path)
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		if path == "-" {
			return c.Backup(cmd.Context(), a.stdout)
		}
		info, err := saveBackup(cmd.Context(), c, path)
		if err != nil {
			return err
		}
		return a.print(info, func() { a.say("wrote %s: %s", path, describeBackup(info)) })
	}
	return cmd
}

// saveBackup replaces the file at path by a backup that was verified.
func saveBackup(ctx context.Context, c *httpapi.Client, path string) (info recovery.Info, err error) {
	err = safefile.ReplaceWith(path, 0o600, func(f *os.File) error {
		if err := c.Backup(ctx, f); err != nil {
			return err
		}
		b, err := openBackup(f)
		if err == nil {
			info = b.Info
		}
		return err
	})
	return info, err
}

func openBackup(f *os.File) (*recovery.Backup, error) {
	stat, err := f.Stat()
	if err != nil {
		return nil, err
	}
	b, err := recovery.Open(f, stat.Size())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return b, nil
}

func (a *app) verifyBackup(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	b, err := openBackup(f)
	if err == nil {
		_, err = b.State()
	}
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
	return a.asksAgent(cmd, func(ctx context.Context, c *httpapi.Client, args []string) error {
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
		return a.print(httpapi.Leader{Leader: leader}, func() { a.say("%s is the leader", leader) })
	})
}
