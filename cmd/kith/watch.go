package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kv"
)

func (a *app) watchCommand() *cobra.Command {
	var rev, after kv.Revision
	var timeout time.Duration
	var prefix string
	cmd := &cobra.Command{
		Use:     "watch [KEY]",
		GroupID: groupKeys,
		Short:   "wait for a change of a key, or follow all changes",
		Long: `With KEY: waits until the key, or the lock, group or event of that name, changes, and
prints the revision of the change. With --rev it waits only while the name is still at
that revision, so that you miss nothing between two waits. It may return without a
change, but never misses one. After --timeout the exit code is 124.

With --prefix: prints the keys that begin with it, and then every change, one on a line,
until it is interrupted, which is exit code 0, or until the agent ends (code 4). With
--json a line is an object; "last" marks the last one of a revision, and --after
continues after a revision.

If the agent is silent or has lost the majority, kith continues with another one of --api,
and misses nothing. If there is none, it says so on standard error, and waits.`,
		Example: `  kith watch motd && kith get motd
  rev=0; while rev=$(kith watch motd --rev $rev); do kith get motd; done
  kith watch --prefix app/ --json`,
		Args: cobra.MaximumNArgs(1),
	}
	f := cmd.Flags()
	numberFlag(f, &rev, "rev", "wait only while the name is at revision `N`; 0: wait for the next change")
	timeFlag(f, &timeout, "timeout", "wait at most this `time`; 0: no limit")
	f.StringVar(&prefix, "prefix", "", "follow all keys that begin with this `text`; \"\" is all keys")
	numberFlag(f, &after, "after", "begin with the first change after revision `N` instead of the present keys")
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		c = a.notingOutages(c)
		stream := f.Changed("prefix")
		switch {
		case stream == (len(args) == 1):
			return usageError(errors.New("give either a KEY, to wait for one change, or --prefix, to follow all"))
		case stream && (f.Changed("rev") || f.Changed("timeout")):
			return usageError(errors.New("--rev and --timeout are for one KEY; with --prefix use --after"))
		case !stream && f.Changed("after"):
			return usageError(errors.New("--after is for --prefix; with a KEY use --rev"))
		case stream:
			return a.watchPrefix(ctx, c, prefix, after)
		}
		if timeout > 0 { // a little longer, so that the agent can report the timeout
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout+100*time.Millisecond)
			defer cancel()
		}
		revision, err := c.WaitChange(ctx, args[0], rev)
		return a.printRevision(args[0], revision, err)
	})
}

// watchPrefix prints every change until ctx is done. If the connection is lost and the agent still
// answers, it continues after the last revision.
func (a *app) watchPrefix(ctx context.Context, c *client.Client, prefix string, after kv.Revision) error {
	var ended error // why the previous stream ended
	for {
		began := time.Now()
		last, err := a.printChanges(ctx, c, prefix, after)
		_, unreachable := errors.AsType[*client.UnreachableError](err)
		switch {
		case err == nil:
			return nil
		case last == after && time.Since(began) < time.Second: // no agent continues it
			return cmp.Or(ended, err)
		case last == 0 || !unreachable && !errors.Is(err, client.ErrStreamEnded):
			return err
		}
		after, ended = last, err
	}
}

// printChanges prints one stream of changes and returns the last complete revision. It prints no
// part of a transaction, which the next stream would repeat.
func (a *app) printChanges(ctx context.Context, c *client.Client, prefix string, after kv.Revision) (last kv.Revision, err error) {
	last = after
	var pending []kv.Change
	for change, err := range c.Watch(ctx, prefix, after) {
		if ctx.Err() != nil {
			return last, nil
		}
		if err != nil {
			return last, err
		}

		if pending = append(pending, change); !change.Last && !change.Existing {
			continue
		}
		for _, change := range pending {
			if err := a.printLine(client.NewKeyChange(change), func() string { return changeLine(change) }); err != nil {
				return last, err
			}
		}

		if pending = pending[:0]; change.Last {
			last = change.Revision
		}
	}
	return last, nil
}

func changeLine(c kv.Change) string {
	switch c.Kind {
	case kv.Written:
		return fmt.Sprintf("%d  %s %s  %s", c.Revision, c.Key, either(c.Existing, "is", "written"), excerpt(c.Value))
	case kv.Resync:
		return fmt.Sprintf("%d  (the changes after %d are no longer stored; the present keys follow)", c.Revision, c.Previous)
	case kv.Synced:
		return fmt.Sprintf("%d  (end of the present keys; changes follow)", c.Revision)
	}
	return fmt.Sprintf("%d  %s %s", c.Revision, c.Key, c.Kind)
}

func (a *app) fireCommand() *cobra.Command {
	var only condition
	cmd := &cobra.Command{
		Use:     "fire NAME",
		GroupID: groupKeys,
		Short:   "fire an event, to end all waits for its name",
		Long: `Fires the event of that name, which ends every "kith watch NAME", and prints its
revision. An event has no content but its name and its last revision.`,
		Example: `  kith fire reload
  kith watch reload && systemctl reload app     elsewhere`,
		Args: cobra.ExactArgs(1),
	}
	only.add(cmd.Flags())
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		options, err := only.options()
		if err != nil {
			return err
		}
		if options.IfAbsent {
			return usageError(errors.New("--rev 1 would mean an event that was never fired, which cannot be a condition"))
		}
		revision, err := c.Fire(ctx, args[0], options.IfRevision)
		return a.printRevision(args[0], revision, err)
	})
}
