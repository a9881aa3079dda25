package main

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/shard"
)

func (a *app) shardsCallCommand() *cobra.Command {
	c := &caller{app: a}
	cmd := &cobra.Command{
		Use:   "call NAME KEY [BODY]",
		Short: "call the owner of a key and print the reply",
		Long: `Sends a request to the owner of the shard that KEY belongs to, and prints the reply
exactly as it is. Without BODY, or with "-", the body is read from standard input, but
from a terminal only with "-". While the shard moves, the call waits.

A call runs at most once. An error of the handler is exit code 1. The call has not run
after code 8 (no owner in time, or no workers), and may have run after code 9.

With --request-id, BODY is an event for the shard's journal. While that keeps the ID, you
can repeat the command and get the first result.`,
		Example: `  kith shards call tenants acme '{"add": 5}'
  kith shards call tenants acme --request-id order-17 < order.json
  kith shards call tenants --index 3 "" report`,
		Args: cobra.RangeArgs(2, 3),
	}

	f := cmd.Flags()
	timeFlag(f, &c.options.Timeout, "timeout", "wait at most this `time`; 0: eight seconds")
	headerFlag(f, &c.options.Header)
	index := f.Int("index", 0, "call the shard with this `number`, whatever KEY is")
	id := f.String("request-id", "", "apply the event once for this `ID`")

	return a.asksAgent(cmd, func(ctx context.Context, agent *client.Client, args []string) error {
		to, key := agent.ShardCaller(args[0]), args[1]
		if f.Changed("index") {
			to = to.At(*index)
		}
		body, err := c.message(ctx, args, 2)
		if err != nil {
			return err
		}

		ctx, cancel := c.withTimeout(origin.With(ctx, origin.Parse(a.getenv(originVariable))))
		defer cancel()

		var reply client.Reply
		if f.Changed("request-id") {
			reply, err = c.sendEvent(ctx, to, shard.Request{Key: key, ID: *id, Header: c.options.Header, Event: body})
		} else {
			reply, err = to.Call(ctx, key, body, c.options)
		}
		if err != nil {
			return shardError(err)
		}

		result := callReply{reply.Peer, key, reply.Header, reply.Body, client.Millis(reply.RoundTrip)}
		return c.print(result, func() { c.stdout.Write(reply.Body) })
	})
}

// sendEvent makes one attempt of a request.
func (c *caller) sendEvent(ctx context.Context, to client.ShardCaller, r shard.Request) (client.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.options.Timeout, httpwire.ClusterTimeout))
	defer cancel()

	began := time.Now()
	m, err := to.Send(ctx, r)
	return client.Reply{Peer: m.Peer, Header: m.Header, Body: m.Body, RoundTrip: time.Since(began)}, err
}
