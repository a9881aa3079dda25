package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/textfile"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/shard"
)

const (
	maxJournalFile = 1 << 30
	// maxShownValue is how many characters of a snapshot or an event are shown.
	maxShownValue = 400
	// defaultImportWait outlasts the session of a worker that has died.
	defaultImportWait = 10 * time.Second
)

func (a *app) shardsJournalCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "journal",
		Short: "show, export and import the journal of a shard",
		Long: `A journal is the state of a shard: a snapshot and the events since. To repair one that
no worker can load, export it, correct the file, and import that.`,
		Example: `  kith shards journal show seats 7
  kith shards journal export seats 7 > seats-7.json
  kith shards journal import seats 7 seats-7.json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	show := &cobra.Command{
		Use:   "show NAME INDEX",
		Short: "print the snapshot and the events of a shard",
		Long: `Prints the snapshot and the numbered events, and shortens long ones. The set needs no
workers. The exit code is 8 if the shard has no journal.`,
		Example: `  kith shards journal show seats 7`,
	}
	export := &cobra.Command{
		Use:   "export NAME INDEX",
		Short: "print the whole journal of a shard as JSON",
		Long: `Prints the file that "import" reads. The shard may have an owner. Of a damaged journal
it prints what is left. The exit code is 8 if the shard has no journal.`,
		Example: `  kith shards journal export seats 7 > seats-7.json`,
	}

	cmd.AddCommand(
		a.readsJournal(show, func(f journal.File) error { return a.print(f, func() { a.printJournal(f) }) }),
		a.readsJournal(export, func(f journal.File) error { return a.printJSON(f, "  ") }),
		a.journalImportCommand(),
	)
	flagsFirst(cmd)
	return cmd
}

// journalArgs accepts n arguments, of which the second is stored in index.
func journalArgs(n int, index *int) cobra.PositionalArgs {
	return cobra.MatchAll(cobra.ExactArgs(n), func(_ *cobra.Command, args []string) (err error) {
		if *index, err = strconv.Atoi(args[1]); err != nil || *index < 0 || *index >= shard.MaxCount {
			return fmt.Errorf("%q is not the index of a shard; `kith shards owner NAME KEY` prints that of a key", args[1])
		}
		return nil
	})
}

func journalStore(c *client.Client, set string) journal.Store {
	return c.ShardJournals(set, 0).JournalAdmin().Store
}

// readsJournal makes cmd pass the journal of its arguments NAME INDEX to use.
func (a *app) readsJournal(cmd *cobra.Command, use func(journal.File) error) *cobra.Command {
	var index int
	cmd.Args = journalArgs(2, &index)

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		f, err := journal.Export(ctx, journalStore(c, args[0]), args[0], index)
		switch {
		case errors.Is(err, journal.ErrNoJournal):
			return &exitError{exitAbsent, fmt.Errorf("shard %d of %q has no journal", index, args[0])}
		case err != nil:
			return err
		case f.Damage != "":
			a.note("%s", f.Damage)
		}
		return use(f)
	})
}

func (a *app) printJournal(f journal.File) {
	shown := func(v journal.FileValue) string {
		if v.Damaged != "" {
			v.Value = []byte("not JSON: " + v.Damaged)
		}
		if text := fmt.Sprintf("%.*s", maxShownValue, v.Value); len(text) < len(v.Value) {
			return fmt.Sprintf("%s… (%d bytes)", text, len(v.Value))
		}
		return cmp.Or(string(v.Value), "none")
	}

	a.say("%s: shard %d of %d, %s after the snapshot", f.Set, f.Index, f.Count, phrase.Count(len(f.Events), "event"))
	a.say("snapshot: %s", shown(f.Snapshot))
	if len(f.Events) > 0 {
		t := newTable("EVENT", "REQUEST", "VALUE")
		for i, e := range f.Events {
			t.add(i+1, orDash(e.RequestID), shown(e))
		}
		a.printTable(t)
	}
}

func (a *app) journalImportCommand() *cobra.Command {
	index, wait := 0, defaultImportWait
	cmd := &cobra.Command{
		Use:   "import NAME INDEX FILE",
		Short: "replace the journal of a shard that has no owner",
		Long: `Replaces the journal by FILE, a corrected export; "-" is standard input. The shard must
have no owner: it is quarantined, or the workers are stopped. It gets none meanwhile.

Only a worker can check that the values fit the program's types, so keep the export.`,
		Example: `  jq 'del(.events[-1])' seats-7.json | kith shards journal import seats 7 -
  kith shards retry seats`,
		Args: journalArgs(3, &index),
	}
	force := cmd.Flags().Bool("force", false, "also if the journal has changed since the export; those changes are lost")
	timeFlag(cmd.Flags(), &wait, "wait", "wait at most this `time` until the shard has no owner (default "+wait.String()+")")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		f, err := a.readJournalFile(args[2])
		if err != nil {
			return err
		}
		if f.Set != args[0] || f.Index != index {
			return fmt.Errorf("%s is the journal of shard %d of %q", backupName(args[2]), f.Index, f.Set)
		}

		err = importJournal(ctx, c, f, wait, *force)
		if errors.Is(err, journal.ErrOutdated) {
			return fmt.Errorf("%w: export it again, or drop those changes with --force", err)
		}
		if err != nil {
			return err
		}
		return a.print(map[string]int{"events": len(f.Events)}, func() {
			a.say("imported shard %d of %q with %s", index, f.Set, phrase.Count(len(f.Events), "event"))
		})
	})
}

func (a *app) readJournalFile(path string) (f journal.File, err error) {
	var text []byte
	if isStdin(path) {
		text, err = textfile.Read(a.stdin, maxJournalFile)
	} else {
		text, err = textfile.ReadFile(path, maxJournalFile)
	}
	if err != nil {
		return f, err
	}

	if f, err = journal.ParseFile(text); err != nil {
		err = fmt.Errorf("%s: %w", backupName(path), err)
	}
	return f, err
}

// importJournal imports a file while it holds the lock of its shard.
func importJournal(ctx context.Context, c *client.Client, f journal.File, wait time.Duration, force bool) error {
	if set, err := c.ShardSet(ctx, f.Set); err == nil && set.Count != f.Count {
		return fmt.Errorf("the file is for %d shards, and the workers use %d", f.Count, set.Count)
	}

	session, err := c.Session(ctx, client.SessionOptions{})
	if err != nil {
		return err
	}
	defer session.Close(ctx) // or it expires

	// Waiting in the queue would put this command between an owner and its successor.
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
