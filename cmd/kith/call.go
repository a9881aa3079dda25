package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/transport"
)

// headerFlag adds --header and returns a function that returns the headers.
func headerFlag(f *pflag.FlagSet) func() transport.Header {
	var pairs map[string]string
	pairsFlag(f, &pairs, "header", "add a header to the message, `key=value`; may be repeated")
	return func() transport.Header {
		header := make(transport.Header, len(pairs))
		for name, value := range pairs {
			header[strings.ToLower(name)] = value
		}
		return header
	}
}

// message returns the body of a message: the argument at position n, if there is one and it is not
// "-", else standard input. It reads a terminal only for "-".
func (a *app) message(ctx context.Context, args []string, n int) ([]byte, error) {
	if len(args) > n && args[n] != "-" {
		return []byte(args[n]), nil
	}
	if len(args) == n && isTerminal(a.stdin) {
		return nil, nil
	}
	return a.input(ctx, "the message", httpapi.MaxMessage)
}

// callReply is a reply, as --json prints it.
type callReply struct {
	Peer        string           `json:"peer"`
	Subject     string           `json:"subject"`
	Header      transport.Header `json:"header,omitempty"`
	Body        httpapi.Value    `json:"body"`
	RoundTripMS httpapi.Millis   `json:"round_trip_ms"`
}

// agentDelay is how much longer than its timeout a command waits: the agent reports timeouts, and may be busy.
const agentDelay = 5 * time.Second

func (a *app) callCommand() *cobra.Command {
	var o httpapi.CallOptions
	cmd := &cobra.Command{
		Use:     "call SUBJECT [BODY]",
		GroupID: groupMessages,
		Short:   "call a function on any node and print the reply",
		Long: `Sends a request to a node that handles SUBJECT, a function, and prints its reply exactly
as it is. Without BODY, or with "-", the body is read from standard input, but from a
terminal only with "-". "kith functions" lists what there is.

The agent chooses the node with the lowest priority, then itself, then the one with the
fewest calls in progress. --peer asks one node, --leader-of the leader of a group.

A call runs at most once, unless it is --idempotent: then the next node is asked when one
does not reply. An error of the function is code 1, also if its own time limit has passed.
It has not run after code 8 (no node has it) and 13 (the peer cannot be reached). It may
have run after code 9: there was a timeout, the connection broke, or the node was
restarted. Without --timeout, a call waits eight seconds for the reply.

Every node answers kith.ping with the body of the request, and kith.info, see "kith
info".`,
		Example: `  kith call sum "1 2 3"
  kith call render < page.md > page.html
  kith call promote --leader-of db --timeout 30s
  kith call flush --peer bravo --one-way`,
		Args: cobra.RangeArgs(1, 2),
	}
	var peer string
	f := cmd.Flags()
	f.StringVar(&peer, "peer", "", "ask the node with this `name`")
	f.StringVar(&o.LeaderOf, "leader-of", "", "ask the leader of this `group`, and wait while there is none")
	f.BoolVar(&o.Idempotent, "idempotent", false, "ask the next node if one may have run the call without replying")
	f.BoolVar(&o.Nearest, "nearest", false, "prefer the node with the shortest round trip from the agent")
	f.BoolVar(&o.FailFast, "fail-fast", false, "fail at once if no node is connected")
	f.BoolVar(&o.OneWay, "one-way", false, "with --peer, expect no reply: succeed when a live connection has accepted the message")
	timeFlag(f, &o.Timeout, "timeout", "wait at most this `time`, milliseconds or such as 30s; 0: eight seconds")
	header := headerFlag(f)
	return a.asksAgent(cmd, func(ctx context.Context, c *httpapi.Client, args []string) error {
		if peer == "" && o.OneWay {
			return usageError(errors.New("--one-way needs --peer"))
		}
		if peer != "" && (o.Idempotent || o.Nearest || o.LeaderOf != "") {
			return usageError(errors.New("--peer asks one node, once: it excludes --nearest, --idempotent and --leader-of"))
		}
		body, err := a.message(ctx, args, 1)
		if err != nil {
			return err
		}
		if o.Timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, o.Timeout+agentDelay)
			defer cancel()
		}
		o.Header = header()
		call := c.Call
		if peer != "" {
			call = func(ctx context.Context, subject string, body []byte, o httpapi.CallOptions) (httpapi.Reply, error) {
				return c.Request(ctx, peer, subject, body, o)
			}
		}
		reply, err := call(ctx, args[0], body, o)
		if err != nil || o.OneWay {
			return err
		}
		return a.print(callReply{reply.Peer, args[0], reply.Header, reply.Body, httpapi.Millis(reply.RoundTrip)}, func() {
			a.stdout.Write(reply.Body)
		})
	})
}

func (a *app) infoCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "info PEER",
		GroupID: groupMessages,
		Short:   "show the handlers of a peer and their statistics",
		Long: `Shows the version and uptime of a peer, and the subjects that it handles, with counts and
latencies since it was started.`,
		Example: `  kith info bravo
  kith info bravo --json | jq '.subjects[].subject'`,
		Args: cobra.ExactArgs(1),
	}
	return a.asksAgent(cmd, func(ctx context.Context, c *httpapi.Client, args []string) error {
		reply, err := c.Request(ctx, args[0], transport.SubjectInfo, nil, httpapi.CallOptions{})
		if err != nil {
			return err
		}
		var info transport.Info
		if err := json.Unmarshal(reply.Body, &info); err != nil {
			return fmt.Errorf("invalid reply of %s: %w", args[0], err)
		}
		return a.print(info, func() { a.printInfo(info) })
	})
}

func (a *app) printInfo(info transport.Info) {
	a.say("%s  kith %s, incarnation %x, up for %s", info.Name, info.Version, info.Incarnation, span(info.Uptime))
	t := newTable("SUBJECT", "HANDLED", "FAILED", "REFUSED", "RUNNING", "WAITING", "P50", "P99", "MAX")
	for _, s := range info.Subjects {
		failed := cell{fmt.Sprint(s.Failed), either(s.Failed > 0, doubt, plain)}
		refused := cell{fmt.Sprint(s.Refused), either(s.Refused > 0, doubt, plain)}
		latency := func(d time.Duration) string { return either(s.Handled > 0, span(d), "-") }
		t.add(s.Subject+either(s.Stream, " (stream)", ""), s.Handled, failed, refused, s.Running, s.Waiting,
			latency(s.Latency.P50), latency(s.Latency.P99), latency(s.Latency.Max))
	}
	a.printTable(t)
}

// formatHeader returns headers on one line.
func formatHeader(h transport.Header) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(h)) {
		pairs = append(pairs, name+"="+h[name])
	}
	return strings.Join(pairs, " ")
}
