package main

import (
	"bufio"
	"context"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/jsonarray"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kv"
)

func (a *app) lsCommand() *cobra.Command {
	var long bool
	var limit uint32
	var delimiter string
	cmd := &cobra.Command{
		Use:     "ls [PREFIX]",
		GroupID: groupKeys,
		Short:   "list the keys",
		Long: `Lists the names of the keys, or of those that begin with PREFIX, one on a line, sorted.
With --long it also shows their revisions, sizes and expiry. Many keys are then read in
several steps, so that the list may miss changes made meanwhile.

With --delimiter it lists one level, like a directory: keys that contain the delimiter
after PREFIX appear as one name that ends with it.`,
		Example: `  kith ls
  kith ls app/ --long
  kith ls app/ --delimiter /
  kith ls --json | jq length`,
		Args: cobra.MaximumNArgs(1),
	}
	f := cmd.Flags()
	f.BoolVarP(&long, "long", "l", false, "show the revision, the size and more of each key")
	numberFlag(f, &limit, "limit", "list at most this `number` of keys")
	f.StringVar(&delimiter, "delimiter", "", "list one level of names that this `text` separates, such as /")
	reading := staleFlag(f)
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		list := either(long, a.listEntries, a.listNames)
		return list(ctx, reading(c), strings.Join(args, ""), delimiter, int(limit))
	})
}

// listNames prints the names of the keys with the prefix; limit 0 means all.
func (a *app) listNames(ctx context.Context, c *client.Client, prefix, delimiter string, limit int) error {
	names, err := c.NamesDelimited(ctx, prefix, delimiter, "", limit)
	return a.printNames(names, 0, err)
}

// printNames prints names, one per line, unless there was an error. They are printed exactly,
// unless that could send commands to a terminal.
func (a *app) printNames(names []string, _ kv.Revision, err error) error {
	if err != nil {
		return err
	}
	if a.asJSON {
		return a.printJSON(append([]string{}, names...), "")
	}
	for _, name := range names {
		if a.terminal {
			name = clean(name)
		}
		io.WriteString(a.stdout, name+"\n")
	}
	return nil
}

// listEntries prints the keys with the prefix and their attributes; limit 0 means all.
func (a *app) listEntries(ctx context.Context, c *client.Client, prefix, delimiter string, limit int) error {
	if a.asJSON {
		return a.printEntries(allEntries(limit, func(after string, limit int) ([]kv.Entry, string, error) {
			page, err := c.ListDelimited(ctx, prefix, delimiter, after, limit)
			return page.Entries, page.Next, err
		}))
	}

	entries := allEntries(limit, func(after string, limit int) ([]client.Entry, string, error) {
		page, err := c.ListSizes(ctx, prefix, delimiter, after, limit)
		return page.Entries, page.Next, err
	})
	t := newTable("KEY", "REVISION", "CREATED", "SIZE", "NOTE")
	for e, err := range entries {
		switch {
		case err != nil:
			return err
		case e.Directory:
			t.add(e.Key, "-", "-", "-", "directory")
		default:
			t.add(e.Key, e.Revision, e.Created, phrase.Size(int64(e.Size)), entryNote(e))
		}
	}
	a.printTable(t)
	return nil
}

// printEntries prints entries as JSON while they arrive. After an error the closing bracket is
// missing, so that no program mistakes the output for a complete list.
func (a *app) printEntries(entries iter.Seq2[kv.Entry, error]) error {
	out := bufio.NewWriter(a.stdout)
	array := jsonarray.NewWriter(out, "")
	array.SetEscapeHTML(false)

	for e, err := range entries {
		if err == nil {
			err = array.Add(client.NewEntry(e))
		}
		if err != nil {
			return err
		}
	}

	array.Close()
	out.WriteByte('\n')
	return out.Flush() // which returns earlier errors, too
}

// allEntries returns up to limit entries, or all if limit is 0. It calls read for each page. An error
// is the last element.
func allEntries[E any](limit int, read func(after string, limit int) (page []E, next string, err error)) iter.Seq2[E, error] {
	return func(yield func(E, error) bool) {
		for after, left := "", limit; ; {
			page, next, err := read(after, left)
			if err != nil {
				yield(*new(E), err)
				return
			}
			for _, e := range page {
				if !yield(e, nil) {
					return
				}
			}

			left -= len(page)
			if after = next; after == "" || limit > 0 && left <= 0 {
				return
			}
		}
	}
}

func entryNote(e client.Entry) string {
	var notes []string
	if e.TTL != 0 {
		notes = append(notes, "expires in "+span(time.Duration(e.TTL)))
	}
	if e.Ephemeral {
		notes = append(notes, "ephemeral")
	}
	return strings.Join(notes, ", ")
}
