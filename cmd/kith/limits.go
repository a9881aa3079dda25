package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/quantity"
	"github.com/kith-go/kith/kithtype"
)

// limitRows are the limits by their names in JSON, in the order in which they are printed.
var limitRows = []struct{ name, about string }{
	{"state_bytes", "all keys and values, and 160 bytes for each key"},
	{"key_bytes", "name of one key"},
	{"value_bytes", "value of one key"},
	{"txn_ops", "operations in one transaction"},
	{"history_events", "changes kept for watches"},
	{"history_bytes", "size of these changes"},
	{"queue_slots", "holders and waiters of one lock, members of one group"},
	{"sessions", "open sessions"},
	{"events", "names of events"},
}

func (a *app) limitsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "limits [NAME=VALUE...]",
		GroupID: groupNode,
		Short:   "show or change the limits of the cluster",
		Long: `Changes the given limits of the cluster, and shows all of them. They are the same on all
nodes and take effect at once. Existing data stays, even beyond a lower limit.

Values are numbers, for bytes also with a unit, such as 512MiB or 1G. "default" restores
the default. Every node has all keys and values in memory: raise state_bytes only if
there is enough of it.

When the keys have reached state_bytes, reading, deleting, sessions, locks and elections
still work.`,
		Example: `  kith limits
  kith limits state_bytes=4GiB
  kith limits sessions=100000 events=default`,
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		changes, err := parseLimits(args)
		if err != nil {
			return usageError(err)
		}
		var limits kithtype.Limits
		if len(changes) == 0 {
			limits, err = c.Limits(ctx)
		} else {
			limits, err = c.SetLimits(ctx, changes)
		}
		if err != nil {
			return err
		}
		return a.print(limits, func() { a.printTable(limitsTable(limits)) })
	})
}

func limitsTable(limits kithtype.Limits) *table {
	var values map[string]uint64
	text, _ := json.Marshal(limits) // numbers always encode
	json.Unmarshal(text, &values)
	t := newTable("LIMIT", "VALUE", "OF")
	for _, row := range limitRows {
		n := values[row.name]
		t.add(row.name, either(isBytes(row.name), phrase.Size(int64(n)), strconv.FormatUint(n, 10)), row.about)
	}
	return t
}

func isBytes(limit string) bool { return strings.HasSuffix(limit, "_bytes") }

// parseLimits reads arguments of the form NAME=VALUE.
func parseLimits(args []string) (map[string]uint64, error) {
	changes := make(map[string]uint64, len(args))
	for _, arg := range args {
		name, text, ok := strings.Cut(arg, "=")
		name = strings.ReplaceAll(name, "-", "_")
		if !ok {
			return nil, fmt.Errorf("%q is not of the form NAME=VALUE", arg)
		}
		value, err := parseLimit(text, isBytes(name))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		changes[name] = value
	}
	return changes, nil
}

// parseLimit reads a number, with a unit if it counts bytes. "default" is 0, as in the API.
func parseLimit(text string, bytes bool) (uint64, error) {
	if text == "default" {
		return 0, nil
	}
	if bytes {
		return quantity.Size(text)
	}

	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%q is not a positive number", text)
	}
	return n, nil
}
