package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
)

var errNotInteger = errors.New("give a decimal integer of 64 bits")

// added is what kith add prints with --json.
type added struct {
	Key string `json:"key"`
	httpwire.AddResult
}

func (a *app) addCommand() *cobra.Command {
	var options client.AddOptions
	var fence fenceFlags
	cmd := &cobra.Command{
		Use:     "add KEY [DELTA]",
		GroupID: groupKeys,
		Short:   "add to a counter",
		Long: `Adds DELTA, or 1, to the decimal number in a key, and prints the sum. A key that does not
exist counts as 0. DELTA may be negative.

After code 7 a bound or a condition has refused the change. After code 9 it is unknown
whether DELTA was added, so a second attempt may count twice.

` + fenceHelp,
		Example: `  kith add builds
  kith add mails/$USER --ttl 1h --at-most 100
  kith add stock -3 --at-least 0`,
		Args: cobra.RangeArgs(1, 2),
	}

	f := cmd.Flags()
	fence.add(f)
	boundFlag(f, &options.AtMost, "at-most", "refuse an increase to more than `N`")
	boundFlag(f, &options.AtLeast, "at-least", "refuse a decrease to less than `N`")
	numberFlag(f, &options.IfRevision, "if-rev", "only if the key is at revision `N`")
	f.BoolVar(&options.IfAbsent, "if-absent", false, "only if there is no such key")
	timeFunc(f, usualRule, "ttl", "if the key is new or permanent, delete it after this `time`", func(d time.Duration) { options.TTL = d })

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		writer, err := fence.writer(a, c)
		switch {
		case err != nil:
			return err
		case f.Changed("ttl") && options.TTL == 0:
			return errZeroTTL
		case options.IfAbsent && options.IfRevision != 0:
			return usageError(errors.New("--if-rev and --if-absent exclude each other"))
		}

		delta := int64(1)
		if len(args) == 2 {
			if delta, err = strconv.ParseInt(args[1], 10, 64); err != nil {
				return usageError(fmt.Errorf("DELTA is %q: %w", args[1], errNotInteger))
			}
		}

		result, err := writer.Add(ctx, args[0], delta, options)
		if err != nil {
			return err
		}
		return a.print(added{args[0], httpwire.NewAddResult(result)}, func() { a.say("%d", result.Sum) })
	})
}

// boundFlag adds a flag for an integer. Without the flag, the bound stays nil.
func boundFlag(f *pflag.FlagSet, bound **int64, name, usage string) {
	f.Func(name, usage, func(text string) error {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return errNotInteger
		}
		*bound = &n
		return nil
	})
}
