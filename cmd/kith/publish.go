package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/transport"
)

func (a *app) publishCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "publish TOPIC [BODY]",
		GroupID: groupMessages,
		Short:   "publish a message to all subscribers",
		Long: `Publishes a message to all programs, on any node, that subscribe to TOPIC, and prints to
how many connections it was passed. Messages are not stored for later subscribers.
Without BODY, or with "-", the body is read from standard input, but from a terminal only
with "-".`,
		Example: `  kith publish deploy/started v1.4.2
  kith publish config/new < config.yaml`,
		Args: cobra.RangeArgs(1, 2),
	}
	var header transport.Header
	headerFlag(cmd.Flags(), &header)
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		body, err := a.message(ctx, args, 1)
		if err != nil {
			return err
		}
		reached, err := c.Publish(ctx, args[0], body, header)
		if err != nil {
			return err
		}
		return a.print(map[string]int{"reached": reached}, func() { a.say("%d", reached) })
	})
}

func (a *app) subscribeCommand() *cobra.Command {
	var most uint32
	var exact, raw bool
	cmd := &cobra.Command{
		Use:     "subscribe TOPIC",
		GroupID: groupMessages,
		Short:   "print published messages",
		Long: `Prints the messages that any node publishes under TOPIC or, with --prefix, under all
topics that begin with a text. A TOPIC that ends in "/", "." or ":" needs --exact.

Each line has the peer, the topic and the beginning of the body. It continues
until it is interrupted, which is exit code 0, until --count messages were received, or
until the agent ends (code 4). If messages were lost, because a reader or a connection
was too slow, a line at that place says how many. When all connected peers know of the
subscription, it prints a line on standard error; it may miss messages before that.`,
		Example: `  kith subscribe user.1
  kith subscribe --prefix deploy/
  kith subscribe --prefix "" --json | jq .body
  kith subscribe config/new --count 1 --raw > config.yaml`,
		Args: cobra.ExactArgs(1),
	}
	f := cmd.Flags()
	numberFlag(f, &most, "count", "end after this `number` of messages")
	f.BoolVar(&exact, "exact", false, "receive only TOPIC itself, whatever it ends in")
	f.BoolVar(&raw, "raw", false, "print only the bodies, exactly as they are")
	a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		subscribe := c.Subscribe
		switch {
		case exact:
			subscribe = c.SubscribeExact
		case f.Changed("prefix"), f.Changed("exact"): // --exact=false, as in the HTTP API
			subscribe = c.SubscribePrefix
		case transport.IsPrefix(args[0]):
			return usageError(fmt.Errorf("the topic %q is empty or ends in a separator: "+
				"use --prefix for all topics that begin with it, or --exact for this topic alone", args[0]))
		}

		received := uint32(0)
		for event, err := range subscribe(ctx, args[0]) {
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				return err
			}
			if err := a.printPublication(event, raw); err != nil {
				return err
			}
			if event.Kind == client.PublicationMessage {
				if received++; received == most {
					return nil
				}
			}
		}
		return nil
	})

	prefixFlag(cmd)
	f.Lookup("prefix").Usage = "in place of TOPIC: receive all topics that begin with this `text`, whatever it ends in"
	return cmd
}

func (a *app) printPublication(p client.Publication, raw bool) error {
	lost := func() string {
		return "(" + phrase.Error(&transport.LagError{Peer: p.Peer, Lost: p.Lost}) + ")"
	}
	switch {
	case a.asJSON:
	case p.Kind == client.PublicationReady:
		a.note("listening")
		return nil
	case p.Kind == client.PublicationLag && raw:
		a.note("%s", lost())
		return nil
	case p.Kind == client.PublicationLag:
		return a.printLine(p, lost)
	case p.Body == nil:
		return fmt.Errorf("the agent sent a message of %s without a body", p.Peer)
	case raw:
		_, err := a.stdout.Write(*p.Body)
		return err
	}
	return a.printLine(p, func() string {
		line := fmt.Sprintf("%s  %s  %s", orDash(p.Peer), p.Topic, excerpt(*p.Body))
		if h := formatHeader(p.Header); h != "" {
			line += "  (" + h + ")"
		}
		return line
	})
}
