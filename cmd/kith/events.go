package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

func (a *app) eventsCommand() *cobra.Command {
	var since time.Time
	var follow bool
	cmd := &cobra.Command{
		Use:     "events",
		GroupID: groupNode,
		Short:   "show what has happened in the cluster, and why",
		Long: `Shows elections, changes of the members, lost sessions, locks and groups that have changed
hands, full disks, and peers that did not answer, the oldest event first. It tells why a
job has moved to another machine.

One agent asks all nodes. Events that only some nodes have noticed begin with their names.
Each node remembers the latest 256 events of each kind since it started. Nodes that do not
answer within two seconds are named on standard error. Of more than nine nodes, only those
are asked that kith doctor asks; --all asks every one.

With --follow it shows what the agent's own node has seen, and then each new event, until
it is interrupted, which is exit code 0, or until the agent ends (code 4).`,
		Example: `  kith events
  kith events --since 03:10
  kith events --since 10m --json | jq '.events[].text'
  kith events --follow`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	const sinceUsage = "show only what happened after this `time`: 03:10, 2026-11-21T03:10:00Z, or how long ago"
	warningFlag(f, "since", sinceUsage+timeUnits, func(text string) (_ string, err error) {
		if since, err = parseMoment(text, time.Now()); err != nil {
			return "", err
		}
		return usualRule.check(text)
	})
	f.BoolVar(&follow, "follow", false, "continue, and show each new event")
	f.BoolVar(&a.allNodes, "all", false, "ask every node of a large cluster")
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		if follow {
			return a.followEvents(ctx, a.notingOutages(c), since)
		}
		t, err := either(a.allNodes, c.TimelineAll, c.Timeline)(ctx, since)
		if err != nil {
			return err
		}
		return a.print(t, func() {
			now := time.Now()
			for _, e := range t.Events {
				a.say("%s", eventLine(e, now))
			}
			if len(t.Silent) > 0 {
				a.note("no answer from %s", strings.Join(t.Silent, ", "))
			}
		})
	})
}

func (a *app) followEvents(ctx context.Context, c *client.Client, since time.Time) error {
	for e, err := range c.WatchTimeline(ctx, since) {
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		if err := a.printLine(e, func() string { return eventLine(e, time.Now()) }); err != nil {
			return err
		}
	}
	return nil
}

// eventLine returns an event as a sentence.
func eventLine(e kithtype.TimelineEvent, now time.Time) string {
	at := e.Time.Local()
	line := at.Format(time.TimeOnly)
	if now.Local().Format(time.DateOnly) != at.Format(time.DateOnly) {
		line = at.Format(time.DateTime)
	}
	line += fmt.Sprintf("  %-8s  ", e.Kind)
	if len(e.Nodes) > 0 {
		line += strings.Join(e.Nodes, ", ") + ": "
	}
	line += e.Text
	if e.Cause != "" {
		line += ", because " + phrase.Error(errors.New(e.Cause))
	}
	return line
}

// parseMoment parses a time in the past. 15:04 and 15:04:05 mean the most recent occurrence of that
// time of day. It also accepts the formats of the API.
func parseMoment(text string, now time.Time) (time.Time, error) {
	for _, layout := range []string{"15:04", time.TimeOnly} {
		clock, err := time.ParseInLocation(layout, text, now.Location())
		if err != nil {
			continue
		}
		year, month, day := now.Date()
		at := time.Date(year, month, day, clock.Hour(), clock.Minute(), clock.Second(), 0, now.Location())
		if at.After(now) {
			at = at.AddDate(0, 0, -1)
		}
		return at, nil
	}
	at, err := httpapi.ParseSince(text)
	if err != nil {
		return at, errors.New("give a time such as 03:10 or 2026-11-21T03:10:00Z, or how long ago, such as 10m")
	}
	return at, nil
}
