package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/transport"
)

func (a *app) pingCommand() *cobra.Command {
	var rounds uint32
	interval, timeout := time.Second, 2*time.Second
	cmd := &cobra.Command{
		Use:     "ping [PEER]",
		GroupID: groupMessages,
		Short:   "measure the round trip time of messages to peers",
		Long: `Makes the agent send a request to PEER, or to every peer of the list, once a second, and
prints the round trip time between the two nodes. It continues until it is interrupted,
or for --count rounds, and then prints a summary. Code 3 means that a peer never
answered.`,
		Example: `  kith ping
  kith ping bravo --count 3
  kith ping --interval 200ms --json`,
		Args: cobra.MaximumNArgs(1),
	}
	f := cmd.Flags()
	numberFlag(f, &rounds, "count", "end after this `number` of rounds")
	timeFlag(f, &interval, "interval", "`time` between rounds (default 1s)")
	timeFlag(f, &timeout, "timeout", "wait at most this `time` for an answer (default 2s)")
	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, names []string) error {
		if interval <= 0 || timeout <= 0 {
			return usageError(errors.New("--interval and --timeout must be longer than 0"))
		}
		if len(names) == 0 {
			list, err := c.Peers(ctx)
			if err != nil {
				return err
			}
			for _, p := range list.List.Sorted() {
				names = append(names, p.Name)
			}
		}
		p := pinger{app: a, c: c, timeout: timeout}
		for _, name := range names {
			p.peers = append(p.peers, &pingStats{name: name})
		}
		return p.run(ctx, int(rounds), interval)
	})
}

// pinger sends requests to several peers.
type pinger struct {
	*app
	c       *client.Client
	timeout time.Duration
	peers   []*pingStats
}

// pingStats are the round trip times of one peer.
type pingStats struct {
	name                   string
	sent, answered         int
	shortest, longest, sum time.Duration
}

// ping is the result of one request, as --json prints it.
type ping struct {
	Peer  string        `json:"peer"`
	Round int           `json:"round"`
	OK    bool          `json:"ok"`
	Took  client.Millis `json:"ms,omitzero"`
	Error string        `json:"error,omitempty"`

	err error
}

// run sends rounds of requests until ctx is done; 0 rounds means no limit.
func (p *pinger) run(ctx context.Context, rounds int, interval time.Duration) error {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for round := 1; ctx.Err() == nil; round++ {
		results := p.round(ctx, round)
		if ctx.Err() != nil {
			break // the errors of this round do not come from the peers
		}
		for i, r := range results {
			if permanent(r.err) {
				return r.err
			}
			p.peers[i].add(r)
			if err := p.printLine(r, r.String); err != nil {
				return err
			}
		}
		if round == rounds {
			break
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	return p.summary()
}

// round sends one request to each peer at the same time.
func (p *pinger) round(ctx context.Context, round int) []ping {
	results := make([]ping, len(p.peers))
	var wg sync.WaitGroup
	for i, peer := range p.peers {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, p.timeout+agentDelay)
			defer cancel()
			reply, err := p.c.Request(ctx, peer.name, transport.SubjectPing, nil, client.CallOptions{Timeout: p.timeout})
			results[i] = ping{Peer: peer.name, Round: round, OK: err == nil, Took: client.Millis(reply.RoundTrip), err: err}
			if err != nil {
				results[i].Took, results[i].Error = 0, phrase.Error(err)
			}
		})
	}
	wg.Wait()
	return results
}

// permanent reports whether another request would fail, too.
func permanent(err error) bool {
	_, unreachable := errors.AsType[*client.UnreachableError](err) // the agent
	return errors.Is(err, transport.ErrNoPeer) || errors.Is(err, kith.ErrNoMessages) || unreachable
}

// String returns the result as a line.
func (r ping) String() string {
	if !r.OK {
		return fmt.Sprintf("%s: round=%d no answer: %s", r.Peer, r.Round, r.Error)
	}
	return fmt.Sprintf("%s: round=%d time=%s", r.Peer, r.Round, millis(time.Duration(r.Took)))
}

func (s *pingStats) add(r ping) {
	s.sent++
	if r.OK {
		took := time.Duration(r.Took)
		s.shortest = either(s.answered == 0, took, min(s.shortest, took))
		s.longest = max(s.longest, took)
		s.sum += took
		s.answered++
	}
}

// summary prints the statistics and ends with code 3 if a peer never answered.
func (p *pinger) summary() error {
	t := newTable("PEER", "SENT", "ANSWERED", "MIN", "AVG", "MAX")
	silent := false
	for _, s := range p.peers {
		switch {
		case s.sent == 0:
		case s.answered == 0:
			silent = true
			t.add(s.name, s.sent, cell{"0", bad}, "-", "-", "-")
		default:
			t.add(s.name, s.sent, cell{fmt.Sprint(s.answered), either(s.answered < s.sent, doubt, good)},
				millis(s.shortest), millis(s.sum/time.Duration(s.answered)), millis(s.longest))
		}
	}
	if !p.asJSON {
		p.say("")
		p.printTable(t)
	}
	if silent {
		return &exitError{code: exitUnhealthy}
	}
	return nil
}

func millis(d time.Duration) string { return fmt.Sprintf("%.3f ms", float64(d.Microseconds())/1000) }
