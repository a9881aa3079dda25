//go:build linux

package e2e

import (
	"context"
	"sync"
	"time"
)

// probe is an operation that clients repeat on all hosts, to measure for how long it fails.
type probe struct {
	mu       sync.Mutex // guards the fields below
	last     time.Time  // when it last succeeded, on any host
	longest  time.Duration
	began    time.Time
	byHost   map[string]gaps // since began
	healed   time.Time
	recovery map[string]time.Duration // by host: from healed until it succeeded there
}

// gaps describes the successes on one host.
type gaps struct {
	last    time.Time
	longest time.Duration // between two of them
}

// run repeats the operation on a host until ctx ends.
func (p *probe) run(ctx context.Context, host string, do func(context.Context) error) {
	for ctx.Err() == nil {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		if do(limited) == nil {
			p.done(host)
		}
		cancel()
		sleep(ctx, 40*time.Millisecond)
	}
}

func (p *probe) done(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.longest, p.last = max(p.longest, now.Sub(p.last)), now
	g := p.gapsLocked(host)
	p.byHost[host] = gaps{now, max(g.longest, now.Sub(g.last))}
	if _, known := p.recovery[host]; !known {
		p.recovery[host] = now.Sub(p.healed)
	}
}

// begin starts a new measurement.
func (p *probe) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last, p.longest = time.Now(), 0
	p.began, p.byHost = p.last, make(map[string]gaps)
}

func (p *probe) gapsLocked(host string) gaps {
	if g, ok := p.byHost[host]; ok {
		return g
	}
	return gaps{last: p.began}
}

// stall returns the one of hosts that was longest without a success since begin, and for how long.
// served reports whether all of them have succeeded after since.
func (p *probe) stall(hosts []string, since time.Time) (worst string, longest time.Duration, served bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	served = true
	for _, host := range hosts {
		g := p.gapsLocked(host)
		served = served && g.last.After(since)
		if gap := max(g.longest, time.Since(g.last)); gap > longest {
			worst, longest = host, gap
		}
	}
	return worst, longest, served
}

// heal starts to measure the recovery of each host.
func (p *probe) heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.healed, p.recovery = time.Now(), make(map[string]time.Duration)
}

// result returns the longest time without a success on any host since begin, and the times from
// heal until the first and the last host succeeded. ok is false until n hosts have succeeded.
func (p *probe) result(n int) (longest, first, last time.Duration, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first = time.Hour
	for _, took := range p.recovery {
		first, last = min(first, took), max(last, took)
	}
	return p.longest, first, last, len(p.recovery) == n
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
