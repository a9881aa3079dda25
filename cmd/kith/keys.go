package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/node/clientlist"
	"github.com/kith-go/kith/kv"
)

var errZeroTTL = usageError(errors.New("--ttl must be longer than 0; leave it out for a key that stays"))

// changed is what a command that makes or awaits a change prints with --json.
type changed struct {
	Key      string      `json:"key,omitempty"`
	Revision kv.Revision `json:"revision"`
}

// printRevision prints the revision of a change, unless there was an error.
func (a *app) printRevision(key string, r kv.Revision, err error) error {
	if err != nil {
		return err
	}
	return a.print(changed{key, r}, func() { a.say("%d", r) })
}

// staleFlag adds --stale and returns a function that applies it to a client.
func staleFlag(f *pflag.FlagSet) func(*client.Client) *client.Client {
	stale := f.Bool("stale", false, "read the agent's own copy, which may be old, without asking the other nodes")
	return func(c *client.Client) *client.Client {
		if *stale {
			return c.Stale()
		}
		return c
	}
}

func (a *app) getCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "get KEY",
		GroupID: groupKeys,
		Short:   "print the value of a key",
		Long: `Prints the value of a key exactly as it is, without an additional line end. With --json
it prints an object that also has the revision. A value that is not UTF-8 is {"base64":
"…"} there. If there is no such key, the exit code is 8.`,
		Example: `  kith get motd
  kith get app/config > config.yaml
  kith get app/config --json | jq .revision`,
		Args: cobra.ExactArgs(1),
	}
	reading := staleFlag(cmd.Flags())
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		entry, err := reading(c).Get(ctx, args[0])
		if err != nil {
			return err
		}
		return a.print(client.NewEntry(entry), func() { a.stdout.Write(entry.Value) })
	})
}

// condition is the condition of a change.
type condition struct {
	rev, ifRev kv.Revision
	absent     bool
}

func (c *condition) add(f *pflag.FlagSet) {
	numberFlag(f, &c.rev, "rev", "the same as --if-rev with `N`-1; 1: only if there is no such key")
	numberFlag(f, &c.ifRev, "if-rev", "only if the key is at revision `N`")
}

// options returns c for the API.
func (c *condition) options() (o client.WriteOptions, err error) {
	switch {
	case c.rev != 0 && c.ifRev != 0, c.absent && (c.rev != 0 || c.ifRev != 0):
		return o, usageError(errors.New("--rev, --if-rev and --if-absent exclude each other"))
	case c.rev != 0:
		o.IfRevision, o.IfAbsent = c.rev-1, c.rev == 1
	default:
		o.IfRevision, o.IfAbsent = c.ifRev, c.absent
	}
	return o, nil
}

func (a *app) setCommand() *cobra.Command {
	var only condition
	var fence fenceFlags
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:     "set KEY [VALUE]",
		GroupID: groupKeys,
		Short:   "write a key",
		Long: `Writes a key and prints its new revision. Without VALUE the value is read from standard
input, exactly as it is, at most 1 MiB.

With --if-rev it writes only if the key is still at the revision at which you have read
it, so that no other change is lost. After code 7 nothing was written; read the key
again. After code 9 it is unknown whether the value was written, or will be. A VALUE that
begins with a dash follows "--".

` + fenceHelp,
		Example: `  kith set motd "good morning"
  kith set app/config < config.yaml
  kith set app/config --if-rev 17 < config.yaml
  kith set duty $HOSTNAME --if-absent --ttl 30s
  kith lock migration kith set --if-held schema 17
  kith set offset -5`,
		Args: cobra.RangeArgs(1, 2),
	}
	f := cmd.Flags()
	only.add(f)
	fence.add(f)
	f.BoolVar(&only.absent, "if-absent", false, "only if there is no such key")
	timeFunc(f, usualRule, "ttl", "delete the key after this `time`, unless it is written again", func(d time.Duration) { ttl = d })
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		writer, err := fence.writer(a, c)
		if err != nil {
			return err
		}

		options, err := only.options()
		if err != nil {
			return err
		}
		options.TTL = ttl
		if f.Changed("ttl") && ttl == 0 {
			return errZeroTTL
		}
		var value []byte
		if len(args) == 2 {
			value = []byte(args[1])
		} else if value, err = a.inputValue(ctx, c); err != nil {
			return err
		}
		revision, err := writer.Set(ctx, args[0], value, options)
		return a.printRevision(args[0], revision, err)
	})
}

// input reads standard input to its end, at most limit bytes.
func (a *app) input(ctx context.Context, what string, limit int64) ([]byte, error) {
	if isTerminal(a.stdin) {
		a.note("type %s; Ctrl-D ends it", what)
	}
	text, err := a.readInput(ctx, limit)
	if err == nil && int64(len(text)) > limit {
		err = fmt.Errorf("%s on %s has more than %d bytes", what, stdinName, limit)
	}
	return text, err
}

func (a *app) rmCommand() *cobra.Command {
	var only condition
	var fence fenceFlags
	cmd := &cobra.Command{
		Use:     "rm KEY",
		GroupID: groupKeys,
		Short:   "delete a key",
		Long: `Deletes a key and prints the revision of the change. It is not an error if there is no
such key; then it prints the current revision of the cluster.

` + fenceHelp,
		Example: `  kith rm motd
  kith rm app/config --if-rev 17`,
		Args: cobra.ExactArgs(1),
	}
	only.add(cmd.Flags())
	fence.add(cmd.Flags())
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		writer, err := fence.writer(a, c)
		if err != nil {
			return err
		}

		options, err := only.options()
		if err != nil {
			return err
		}
		revision, err := writer.Delete(ctx, args[0], options)
		return a.printRevision(args[0], revision, err)
	})
}

func (a *app) clearCommand() *cobra.Command {
	var prefix string
	var yes bool
	var fence fenceFlags
	cmd := &cobra.Command{
		Use:     "clear",
		GroupID: groupKeys,
		Short:   "delete all keys",
		Long: `Deletes all keys of the cluster, or those with a prefix, in one step, and prints how
many. They cannot be restored, so it needs --yes.

The ZeroMQ clients of "kith clients add" are keys below kith/clients/. Deleting those
removes the clients, and closes their connections.

` + fenceHelp,
		Example: `  kith clear --yes
  kith clear --prefix tmp/ --yes`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 { // if PREFIX were an argument, an empty shell variable would select all keys
				return fmt.Errorf("give the prefix as a flag: --prefix %q", args[0])
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&prefix, "prefix", "", "only keys that begin with this `text`")
	f.BoolVar(&yes, "yes", false, "confirm")
	fence.add(f)
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		if f.Changed("prefix") && prefix == "" { // probably an empty shell variable
			return usageError(errors.New("the prefix is empty: to delete all keys, leave out --prefix"))
		}
		if !yes {
			return usageError(fmt.Errorf("this deletes %s%s: confirm with --yes",
				either(prefix == "", "all keys", "all keys that begin with "+prefix), either(strings.HasPrefix(clientlist.Prefix, prefix), ", and so all clients of `kith clients add`", "")))
		}

		writer, err := fence.writer(a, c)
		if err != nil {
			return err
		}
		clients := clearedClients(ctx, c, prefix)
		deleted, revision, err := writer.DeletePrefix(ctx, prefix)
		if err != nil {
			return err
		}
		result := struct {
			Deleted  int         `json:"deleted"`
			Revision kv.Revision `json:"revision"`
		}{deleted, revision}
		return a.print(result, func() { a.say("deleted %s%s", phrase.Count(deleted, "key"), clients) })
	})
}

func (a *app) txnCommand() *cobra.Command {
	var fence fenceFlags
	cmd := &cobra.Command{
		Use:     "txn",
		GroupID: groupKeys,
		Short:   "change several keys at once, on conditions",
		Long: `Reads a transaction in JSON from standard input and prints its result. If all conditions
of "if" hold, the operations of "then" are applied, otherwise those of "else": all at
once, with one revision. After "else" the exit code is 7, and "failed" in the result names
the condition.

Conditions: {"key": K, "revision": N} (0: no such key), {"key": K, "exists": true},
{"key": K, "value": V}, {"prefix": P, "unchanged_since": N}, {"held": FENCE}.
Operations: {"put": K, "value": V, "ttl_ms": N}, {"delete": K}, {"delete_prefix": P},
{"get": K}, {"add": K, "delta": N, "at_most": N, "at_least": N, "ttl_ms": N}. A value is
a string, or {"base64": "…"}. If a bound refuses an add, nothing is applied, and the exit
code is 7.

` + fenceHelp + ` The flags guard both "then" and "else".`,
		Example: `  kith txn <<'END'
  {"if":   [{"key": "app/owner", "value": "alpha"}],
   "then": [{"put": "app/owner", "value": "bravo"}, {"delete": "app/notes"}],
   "else": [{"get": "app/owner"}]}
  END`,
		Args: cobra.NoArgs,
	}
	fence.add(cmd.Flags())
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		writer, err := fence.writer(a, c)
		if err != nil {
			return err
		}

		text, err := a.input(ctx, "the transaction", client.MaxTxnBody)
		if err != nil {
			return err
		}
		txn, err := httpapi.ParseTxn(text)
		if err != nil {
			return fmt.Errorf("%s: %w", stdinName, err)
		}
		result, err := writer.Commit(ctx, txn)
		if err == nil {
			err = a.printJSON(result, "  ")
		}
		if err == nil && !result.Succeeded {
			err = &exitError{code: exitConflict}
		}
		return err
	})
}
