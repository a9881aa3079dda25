package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard"
)

// defaultImportWait is long enough for the session of a dead worker to expire.
const defaultImportWait = 10 * time.Second

// importResult is the output of kith shards journal import.
type importResult struct {
	Events  int      `json:"events"`
	Changes []string `json:"changes,omitempty"`
}

func (a *app) journalImportCommand() *cobra.Command {
	var index int
	cmd := &cobra.Command{
		Use:   "import NAME INDEX FILE",
		Short: "replace the journal of a shard that has no owner",
		Long: `Replaces the journal by FILE, a corrected export, and says what that changes; "-" is
standard input. The shard must have no owner: it is quarantined, or the workers are
stopped. It gets none meanwhile.

Use a text editor: jq and JavaScript round large numbers, and such a file is refused.
Only a worker can check that the values fit the program's types, so keep the export.`,
		Example: `  kith shards journal import seats 7 fixed.json --dry-run
  kith shards journal import seats 7 fixed.json
  kith shards retry seats`,
		Args: journalArgs(3, &index),
	}
	force := cmd.Flags().Bool("force", false, "also if the journal has changed since the export; those changes are lost")
	rounded := cmd.Flags().Bool("allow-rounded", false, "also if the file has stored numbers in a rounded form")
	dryRun := cmd.Flags().Bool("dry-run", false, "only say what the file changes")
	wait := defaultImportWait
	timeFlag(cmd.Flags(), &wait, "wait", "wait at most this `time` until the shard has no owner (default "+wait.String()+")")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		f, text, err := a.readJournalFile(args[2])
		if err != nil {
			return err
		}
		if f.Set != args[0] || f.Index != index {
			return fmt.Errorf("%s is the journal of shard %d of %q", backupName(args[2]), f.Index, f.Set)
		}

		stored, err := journal.Export(ctx, journalStore(c, f.Set), f.Set, index)
		if err != nil && !errors.Is(err, journal.ErrNoJournal) {
			return err
		}
		if err := f.CheckNumbers(text, stored); err != nil && !*rounded {
			const remedy = "jq and other tools round large numbers; use a text editor, or accept it with --allow-rounded"
			return fmt.Errorf("%s: %w: %s", backupName(args[2]), err, remedy)
		}

		if *dryRun {
			err = checkImport(ctx, c, f, *force)
		} else {
			err = importJournal(ctx, c, f, wait, *force)
		}
		if errors.Is(err, journal.ErrOutdated) {
			return fmt.Errorf("%w: export it again, or drop those changes with --force", err)
		} else if err != nil {
			return err
		}
		return a.printImport(f, f.Changes(stored), *dryRun)
	})
}

func (a *app) printImport(f journal.File, changes []string, dryRun bool) error {
	return a.print(importResult{len(f.Events), changes}, func() {
		if !dryRun {
			a.say("imported shard %d of %q", f.Index, f.Set)
		}
		if len(changes) == 0 {
			a.say("the file changes no value")
		}
		for _, change := range changes {
			a.say("the file %s", change)
		}
	})
}

func (a *app) journalRestoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore NAME",
		Short: "go back to the journals from before a reshard",
		Long: `Replaces all journals of a set by the former copy that shard.Reshard has kept. Stop the
workers first. The exit code is 8 if the set has no such copy.`,
		Example: `  kith shards journal restore seats`,
		Args:    cobra.ExactArgs(1),
	}
	force := cmd.Flags().Bool("force", false, "also if the journals have had events since the reshard; those are lost")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		count, err := shard.UndoReshard(ctx, c.ShardJournals(args[0], 0), *force)
		switch {
		case errors.Is(err, shard.ErrNoFormerJournals):
			return &exitError{exitAbsent, err}
		case errors.Is(err, shard.ErrJournalsChanged):
			return fmt.Errorf("%w: export what you need, then drop those changes with --force", shard.ErrJournalsChanged)
		case err != nil:
			return err
		}
		return a.print(map[string]int{"count": count}, func() {
			a.say("restored the journals of %q for %s", args[0], phrase.Count(count, "shard"))
		})
	})
}

func (a *app) journalDiscardCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "discard NAME",
		Short: "delete the journals from before a reshard",
		Long: `Deletes the former copy that shard.Reshard has kept, and its notice in "kith doctor".
The current journals stay, and the workers can keep running.`,
		Example: `  kith shards journal discard seats`,
		Args:    cobra.ExactArgs(1),
	}

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		if err := shard.DiscardFormerJournals(ctx, c.ShardJournals(args[0], 0)); err != nil {
			return err
		}
		return a.print(map[string]string{"set": args[0]}, func() { a.say("%q has no former copy now", args[0]) })
	})
}

// importJournal imports a file while it holds the lock of its shard.
func importJournal(ctx context.Context, c *client.Client, f journal.File, wait time.Duration, force bool) error {
	if err := checkWorkersCount(ctx, c, f); err != nil {
		return err
	}

	session, err := c.Session(ctx, client.SessionOptions{})
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		session.Close(ctx) // or it expires
	}()

	// Poll the lock instead of queueing for it. In the queue, this command would come between the
	// shard's owner and its successor.
	for deadline := time.Now().Add(wait); ; {
		held, err := session.TryLock(ctx, state.ShardLock(f.Set, f.Index), client.LockOptions{})
		switch _, owned := errors.AsType[*client.HeldError](err); {
		case err == nil:
			return journal.Import(ctx, journalStore(c, f.Set), held, f, force)
		case !owned:
			return err
		case !time.Now().Before(deadline):
			return fmt.Errorf("shard %d of %q has an owner: stop the workers, or wait until it is quarantined", f.Index, f.Set)
		case !wakeup.Sleep(ctx, drainPoll):
			return context.Cause(ctx)
		}
	}
}
