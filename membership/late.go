package membership

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// memberlist's timers are fixed, and a busy program can delay a node by more than any of them (S22).
// So a late node states its delay in its packets, and other nodes extend two time-outs by that delay.
// The first is for the connection that ends a probe, so that no suspicion arises. The second is the
// time to refute a suspicion that arose before the delay was known.

const (
	// A notice is noticeKind, the delay in milliseconds as a uint32, and the name of its sender.
	noticeKind, noticeHead = 1, 5

	// refuteHops allows for a report that reaches the suspect through another node, and for an answer
	// that returns the same way.
	refuteHops = 2 * late.RoundTrip

	// Before a failure appears in the view, a node dials the member, and waits for checkTimeout. A
	// member that answers gets refuteTimeout more to refute the report. See needsCheck.
	checkTimeout, refuteTimeout = 200 * time.Millisecond, time.Second
	// newcomerTime is how long after a start gossip may still repeat news about the former incarnation.
	newcomerTime = time.Second
)

// GetBroadcasts is called for each packet that this node could send.
func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	delay := d.late.Notice()
	if delay == 0 || overhead+noticeHead+len(d.self.Name) > limit {
		return nil
	}

	head := binary.BigEndian.AppendUint32([]byte{noticeKind}, uint32(delay.Milliseconds()))
	return [][]byte{append(head, d.self.Name...)}
}

// NotifyMsg receives the result of another node's GetBroadcasts.
func (d delegate) NotifyMsg(message []byte) {
	if len(message) < noticeHead || message[0] != noticeKind {
		return
	}
	if m, known := d.members.get(string(message[noticeHead:])); known {
		d.late.TakeNotice(m.Name, time.Duration(binary.BigEndian.Uint32(message[1:]))*time.Millisecond)
	}
}

// measuresNetwork reports whether a round trip says more about the network than about the
// scheduling delay of its two nodes.
func measuresNetwork(rtt, delay time.Duration) bool { return rtt < late.Noise || 4*delay < rtt }

// pendingFailures keeps wrong reports of failures out of the view. It holds the members that
// memberlist has declared failed, while they still have time to refute the report.
type pendingFailures struct {
	mu     sync.Mutex                    // guards byName, and orders the updates of the view
	byName map[string]context.CancelFunc // each withdraws a failure
	waits  sync.WaitGroup                // added to under mu, until the Gossip is closed
}

// report passes memberlist's news of a member on to the view. It does not block.
func (g *Gossip) report(m Member) {
	f := &g.failures
	f.mu.Lock()
	defer f.mu.Unlock()

	if withdraw := f.byName[m.Name]; withdraw != nil {
		withdraw()
		delete(f.byName, m.Name)
	}
	if m.Status == StatusFailed && g.ctx.Err() != nil {
		return // Close has made the probe fail
	}

	var grace time.Duration
	if g.needsCheck(m.Name) {
		grace = checkTimeout
	}
	if m.Status != StatusFailed || g.late.With(m.Name).Allow(grace, refuteHops) == 0 {
		g.show(m)
		return
	}

	pending, withdraw := context.WithCancel(g.ctx)
	f.byName[m.Name] = withdraw
	f.waits.Go(func() {
		defer withdraw()
		g.awaitRefutation(pending, m, grace)

		f.mu.Lock()
		defer f.mu.Unlock()
		if pending.Err() == nil {
			delete(f.byName, m.Name)
			g.show(m)
		}
	})
}

// needsCheck reports whether a report of a member's failure may be wrong, and is cheap to check. One
// voter's evidence of a crash can be forged, and a new member can get the report about its former
// incarnation. In a large cluster, a dial by each node for each failure would cost too much.
func (g *Gossip) needsCheck(name string) bool {
	m, _ := g.members.get(name)
	return m.isRunning() && (g.members.running() <= maxTold+1 || m.isNew())
}

// awaitRefutation blocks until ctx ends, the time to refute is over, or the member refuses a
// connection. A scheduling delay cannot cause a refusal.
func (g *Gossip) awaitRefutation(ctx context.Context, m Member, grace time.Duration) {
	check, cancel := g.late.With(m.Name).WithTimeoutCause(ctx, grace, refuteHops, context.DeadlineExceeded)
	defer cancel()

	answer, err := g.transport.Probe(check, m.Name, m.Addr.String())
	if sockerr.Refused(err) {
		return
	}
	if <-check.Done(); err == nil && answer.Incarnation == m.Incarnation {
		wakeup.Sleep(ctx, refuteTimeout)
	}
}

// show updates the view. The caller holds failures.mu.
func (g *Gossip) show(m Member) {
	if m.Local {
		m.Tags = g.tags.get() // memberlist gets them later
	}
	g.members.update(m, time.Now())
	g.late.SetClusterSize(g.members.running())
	if !m.isRunning() {
		g.coordinates.forget(m.Name)
	}
}

// drop forgets all failures, and waits for their goroutines. The context of the Gossip must have ended.
func (f *pendingFailures) drop() {
	f.mu.Lock()
	clear(f.byName)
	f.mu.Unlock()
	f.waits.Wait()
}
