package transport

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// A carrier is a node that has sent publications to its subscribers: either its own publications, as
// a hub, or the publications of other nodes. A subscriber misses them if it is not connected to the
// carrier, because of a network fault or because the two disagree about the hubs. The subscriber
// learns of the gap in one of two ways:
//
//   - It connects later, and the confirmation of its subscription has the value hasCarried.
//   - A hub that both are connected to reports a new round of the carrier.
//
// The round is a number that changes after the node has carried something. It travels as the
// priority of an offer for subjectCarrier, which hubs report like any other offer.

const (
	// subjectCarrier is the subject under which carriers offer their rounds. It has no handler.
	subjectCarrier = "kith.carrier"
	// carrierWatchID is the ID of a subscriber's watch of subjectCarrier. Other IDs begin at 1.
	carrierWatchID = 0
	// roundInterval is the shortest time between two rounds of a carrier.
	roundInterval = time.Second
	// quietHeader accompanies hasCarried. It says for how many milliseconds the node has carried
	// nothing. A subscription that began within that time has missed nothing.
	quietHeader = "quiet"
)

// carrier records that this node has carried publications.
type carrier struct {
	m *Messenger

	carried    atomic.Bool // this node has carried something since it started
	unreported atomic.Bool // this node has carried something since the current round began

	mu       sync.Mutex
	round    int
	changed  chan struct{} // closed and replaced when a round begins
	counting bool          // a goroutine runs count
	stopped  time.Duration // the uptime at which counting last ended
}

func (c *carrier) init(m *Messenger) {
	c.m = m
	c.round = rand.N(1 << 30) // differs from the rounds of this node's earlier runs
	c.changed = make(chan struct{})
}

// note records that this node is about to carry a publication or a gap. Call it before looking up
// the subscribers, so that a node that subscribes in between learns of the gap.
func (c *carrier) note() {
	if c.unreported.Load() {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.carried.Store(true)
	c.unreported.Store(true)
	if !c.counting {
		c.counting = c.m.spawn(c.count)
	}
}

// count begins new rounds while this node carries publications.
func (c *carrier) count() {
	for c.beginRound() && c.m.sleep(roundInterval) {
	}
}

// beginRound begins a round if one is due. If it returns false, count must end.
func (c *carrier) beginRound() bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.counting = c.unreported.Swap(false)
	if c.counting {
		c.round++
		close(c.changed)
		c.changed = make(chan struct{})
	} else {
		c.stopped = c.m.uptime()
	}
	return c.counting
}

// quiet returns a quietHeader with a lower bound of the time for which this node has carried
// nothing.
func (c *carrier) quiet() Header {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.unreported.Load() || c.counting {
		return nil
	}
	return Header{quietHeader: strconv.FormatInt((c.m.uptime() - c.stopped).Milliseconds(), 10)}
}

// quietOf returns the time in the quietHeader of a confirmation, or 0 if that header is missing or
// invalid.
func quietOf(h head) time.Duration {
	ms, err := strconv.ParseUint(h.header()[quietHeader], 10, 40)
	if err != nil {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// offer returns the offer of the current round, and a channel that is closed when the next one
// begins. The offer is empty if this node has carried nothing.
func (c *carrier) offer() (offer priorityChanges, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.carried.Load() {
		offer = priorityChanges{subjectCarrier: {priority: c.round}}
	}
	return offer, c.changed
}
