package ratelimit_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/ratelimit"
)

const (
	// timeout is how long a limiter waits for the cluster.
	timeout = 5 * time.Second
	// settling is enough for a change to reach the copies of all nodes.
	settling = 200 * time.Millisecond
)

// site is a cluster of three ready nodes in virtual time, with their log.
type site struct {
	*kithtest.Cluster
	t   *testing.T
	log *logBuffer
}

func inVirtualTime(t *testing.T, test func(*site)) {
	withOptions(t, kithtest.Options{}, test)
}

func withOptions(t *testing.T, options kithtest.Options, test func(*site)) {
	log := new(logBuffer)
	options.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	options.Conditions.Delay = time.Millisecond

	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		s := &site{c, t, log}
		s.awaitReady()
		test(s)
	})
}

func (s *site) awaitReady() {
	for _, node := range s.Nodes() {
		s.Await(node.Name()+" is ready", func() bool {
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
			defer cancel()
			return node.Ready(ctx) == nil
		})
	}
	s.Await("there are three voters", func() bool {
		voters := 0
		for _, m := range s.Nodes()[0].Status().Consensus.Members {
			if m.Voter {
				voters++
			}
		}
		return voters == 3
	})
}

// limiter returns a new limiter "test" on a node.
func (s *site) limiter(node string, limit ratelimit.Limit) *ratelimit.Limiter {
	s.t.Helper()
	l, err := ratelimit.New(s.Node(node), "test", limit)
	s.check(err)
	return l
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// allows makes a call that must be allowed, and leave this much of the limit.
func (s *site) allows(l *ratelimit.Limiter, client string, remaining int) ratelimit.Result {
	s.t.Helper()
	r, err := l.Allow(s.t.Context(), client)
	if err != nil || !r.Allowed || r.Remaining != remaining || r.RetryAfter != 0 || r.ResetAfter <= 0 {
		s.t.Fatalf("%.20q: got %+v, %v; want it allowed with %d remaining", client, r, err, remaining)
	}
	return r
}

// refuses makes a call that must be refused for about this long.
func (s *site) refuses(l *ratelimit.Limiter, client string, wait time.Duration) ratelimit.Result {
	s.t.Helper()
	r, err := l.Allow(s.t.Context(), client)
	if err != nil || r.Allowed || (r.RetryAfter-wait).Abs() > time.Second || r.ResetAfter != r.RetryAfter {
		s.t.Fatalf("%.20q: got %+v, %v; want it refused for %v", client, r, err, wait)
	}
	return r
}

// fails makes a call that must fail with this error.
func (s *site) fails(l *ratelimit.Limiter, client string, want error) error {
	s.t.Helper()
	r, err := l.Allow(s.t.Context(), client)
	if !errors.Is(err, want) || r != (ratelimit.Result{}) {
		s.t.Fatalf("%.20q: got %+v, %v; want the error %v", client, r, err, want)
	}
	return err
}

func (s *site) store() *kv.Store { return s.Node("alpha").KV() }

func (s *site) keys(prefix string) []kv.Entry {
	s.t.Helper()
	page, err := s.store().List(s.t.Context(), prefix)
	s.check(err)
	return page.Entries
}

func (s *site) leader() *kith.Node {
	return s.Node(s.Nodes()[0].Status().Consensus.Leader)
}

// entriesOf returns how many entries the cluster's log gains during do.
func (s *site) entriesOf(do func()) uint64 {
	applied := func() uint64 {
		time.Sleep(settling)
		return s.Node("alpha").Status().Consensus.Applied
	}
	before := applied()
	do()
	return applied() - before
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// warnings returns the lines about calls that could not be counted.
func (b *logBuffer) warnings() []string { return b.linesWith("rate limit cannot count calls") }

// proxyErrors returns the lines about unknown proxies.
func (b *logBuffer) proxyErrors() []string { return b.linesWith("refuses the requests of a proxy") }

func (b *logBuffer) linesWith(text string) (lines []string) {
	for line := range strings.Lines(b.String()) {
		if strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	return lines
}
