package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/shard"
)

// maxShownValue is how many characters of a state or an event are shown.
const maxShownValue = 400

func (a *app) shardsJournalCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "journal",
		Short: "show and repair the journals of shards",
		Long: `A journal is the state of a shard. To repair one that no worker can load, export it,
correct the file, and import that.`,
		Example: `  kith shards journal show seats 7
  kith shards journal export seats 7 > seats-7.json
  kith shards journal import seats 7 seats-7.json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}

	show := &cobra.Command{
		Use:   "show NAME INDEX",
		Short: "print the state of a shard",
		Long: `Prints the state, and any stored events that the next owner has yet to apply. It shortens
long values. The set needs no workers. The exit code is 8 if the shard has no journal.`,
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
		a.journalRestoreCommand(),
		a.journalDiscardCommand(),
	)
	flagsFirst(cmd)
	return cmd
}

// journalArgs requires exactly n arguments, and parses the second argument into index.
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

func exportJournal(ctx context.Context, c *client.Client, set string, index int) (journal.File, error) {
	f, err := journal.Export(ctx, journalStore(c, set), set, index)
	if errors.Is(err, journal.ErrNoJournal) {
		err = &exitError{exitAbsent, fmt.Errorf("shard %d of %q has no journal", index, set)}
	}
	return f, err
}

// readsJournal sets cmd up to export the journal that the arguments NAME INDEX identify, and to
// call the function use with it.
func (a *app) readsJournal(cmd *cobra.Command, use func(journal.File) error) *cobra.Command {
	var index int
	cmd.Args = journalArgs(2, &index)

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		f, err := exportJournal(ctx, c, args[0], index)
		switch {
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

	a.say("%s: shard %d of %d, %s", f.Set, f.Index, f.Count, phrase.Count(len(f.Results), "stored result"))
	a.say("state: %s", shown(f.Snapshot))
	if len(f.Events) > 0 {
		t := newTable("EVENT", "REQUEST", "VALUE")
		for i, e := range f.Events {
			t.add(i+1, orDash(e.RequestID), shown(e))
		}
		a.printTable(t)
	}
}
