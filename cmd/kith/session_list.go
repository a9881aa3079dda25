package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
)

func (a *app) sessionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "sessions [PREFIX]",
		GroupID: groupLocks,
		Short:   "list or end the sessions of clients",
		Long: `Lists the sessions of clients, or of those whose IDs begin with PREFIX, oldest first.

--end ends them before their TTL is over. Use it only for sessions that no program uses
any more: their locks pass on at once. It skips sessions that an agent keeps, which end
with the client's connections.`,
		Example: `  kith sessions
  kith sessions request- --end`,
		Args: cobra.MaximumNArgs(1),
	}
	end := cmd.Flags().Bool("end", false, "end these sessions, with their locks and ephemeral keys; needs a PREFIX")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		prefix := strings.Join(args, "")
		if *end && prefix == "" {
			return usageError(errors.New("--end needs a PREFIX that is not empty"))
		}

		list, err := c.Sessions(ctx)
		if err != nil {
			return err
		}
		list = slices.DeleteFunc(list, func(s client.SessionInfo) bool { return !strings.HasPrefix(s.Client, prefix) })

		if *end {
			return a.endSessions(ctx, c, list)
		}
		return a.print(list, func() { a.printSessions(list) })
	})
}

func (a *app) printSessions(list []client.SessionInfo) {
	if len(list) == 0 {
		a.note("no sessions")
		return
	}

	t := newTable("CLIENT", "SESSION", "TTL", "KEPT BY")
	for _, s := range list {
		t.add(s.Client, s.Session, span(time.Duration(s.TTL)), orDash(s.Node))
	}
	a.printTable(t)
}

// endSessions ends the listed sessions, except for sessions that an agent renews.
func (a *app) endSessions(ctx context.Context, c *client.Client, list []client.SessionInfo) error {
	list = slices.DeleteFunc(list, func(s client.SessionInfo) bool { return s.Node != "" })
	for i, s := range list {
		if err := c.EndSession(ctx, s.Client); err != nil && !errors.Is(err, client.ErrSessionEnded) {
			return fmt.Errorf("after %d of %d sessions: %w", i, len(list), err)
		}
	}
	return a.print(list, func() { a.say("ended %s", phrase.Count(len(list), "session")) })
}
