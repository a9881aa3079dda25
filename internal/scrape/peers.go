package scrape

import (
	"sync"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

const (
	// maxPeers bounds the listed nodes that have series of their own. Observers never get their own
	// series, because their names change with each deployment.
	maxPeers = 16
	// others is the value of the label peer that stands for all other nodes.
	others = "(others)"
)

// namedPeers returns the nodes that have series of their own: the voters, and then the oldest
// members.
func namedPeers(s kith.Status, members []membership.Member) map[string]bool {
	named := make(map[string]bool)
	add := func(name string, eligible bool) {
		if eligible && len(named) < maxPeers {
			named[name] = true
		}
	}

	for _, m := range s.Consensus.Members {
		add(m.Name, m.Voter)
	}
	for _, m := range s.Consensus.Members {
		add(m.Name, true)
	}
	for _, m := range members {
		add(m.Name, !m.Observer)
	}
	for _, m := range s.Missing {
		add(m.Name, true)
	}
	return named
}

// traffic has the counters of the messages to and from one peer, or several.
type traffic struct {
	bytesOut, bytesIn, packetsOut, packetsIn, failed uint64
	requests                                         distribution
}

func trafficOf(p transport.PeerStats) traffic {
	return traffic{
		bytesOut:   p.BytesOut,
		bytesIn:    p.BytesIn,
		packetsOut: p.PacketsOut,
		packetsIn:  p.PacketsIn,
		failed:     p.Failed,
		requests:   distributionOf(p.Requests, p.Latency),
	}
}

// addGrowth adds the growth of a peer's counters between two readings.
func (t *traffic) addGrowth(before, now traffic) {
	if now.packetsOut < before.packetsOut || now.packetsIn < before.packetsIn ||
		now.failed < before.failed || now.requests.count < before.requests.count {
		before = traffic{} // the peer was forgotten, and has returned
	}

	t.bytesOut += now.bytesOut - min(before.bytesOut, now.bytesOut)
	t.bytesIn += now.bytesIn - min(before.bytesIn, now.bytesIn)
	t.packetsOut += now.packetsOut - before.packetsOut
	t.packetsIn += now.packetsIn - before.packetsIn
	t.failed += now.failed - before.failed
	t.requests = t.requests.plusGrowth(before.requests, now.requests)
}

// otherPeers sums up the traffic of the peers that have no series of their own. It adds their
// growth from scrape to scrape, so that the sums do not fall when a peer is gone.
type otherPeers struct {
	mu    sync.Mutex // guards the fields below
	last  map[string]traffic
	total traffic
	exist bool // there has been at least one such peer
}

// update reads the statistics of node, and returns them with the sums, which are nil if there was
// no such peer. Overlapping scrapes must see the counters in order, so the lock covers the reading.
func (o *otherPeers) update(node Node, named map[string]bool) (transport.Stats, *traffic) {
	o.mu.Lock()
	defer o.mu.Unlock()

	s := node.MessageStats()
	next := make(map[string]traffic, len(s.Peers))
	for _, p := range s.Peers {
		next[p.Name] = trafficOf(p)
		if !named[p.Name] {
			o.total.addGrowth(o.last[p.Name], next[p.Name])
			o.exist = o.exist || p.State != transport.Unknown
		}
	}

	o.last = next
	if !o.exist {
		return s, nil
	}
	return s, new(o.total)
}

// peers sends the series of the named peers, and one combined series for all other peers unless rest
// is nil.
func (o *output) peers(all []transport.PeerStats, named map[string]bool, rest *traffic) {
	inFlight := 0
	for _, p := range all {
		switch {
		case !named[p.Name]:
			inFlight += p.InFlight
		case p.State == transport.Unknown: // not listed
		case p.State == transport.Idle: // the peer needs no connection
			if p.PacketsOut+p.PacketsIn > 0 {
				o.traffic(p.Name, p.InFlight, trafficOf(p))
			}
		default:
			gauge(o, "kith_message_connected", "Whether there is a connection for messages to a peer; absent while none is needed.", truth(p.State == transport.Up), "peer", p.Name)
			o.traffic(p.Name, p.InFlight, trafficOf(p))
		}
	}

	if rest != nil {
		o.traffic(others, inFlight, *rest)
	}
}

func (o *output) traffic(peer string, inFlight int, t traffic) {
	counter(o, "kith_message_sent_bytes_total", "Bytes sent to a peer.", t.bytesOut, "peer", peer)
	counter(o, "kith_message_received_bytes_total", "Bytes received from a peer.", t.bytesIn, "peer", peer)
	counter(o, "kith_message_sent_packets_total", "Packets sent to a peer.", t.packetsOut, "peer", peer)
	counter(o, "kith_message_received_packets_total", "Packets received from a peer.", t.packetsIn, "peer", peer)
	gauge(o, "kith_requests_in_flight", "Requests that wait for the reply of a peer. One may be kith's own.", inFlight, "peer", peer)
	counter(o, "kith_request_failures_total", "Requests to a peer that ended with an error.", t.failed, "peer", peer)
	histogram(o, "kith_request_seconds", "Time from a request to the reply of a peer.", t.requests, "peer", peer)
}
