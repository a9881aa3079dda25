package faults_test

import (
	"slices"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// budget is what a test has injected. The checks derive all that they allow from it, and nothing
// from kith's own measurements: a slowdown would otherwise excuse itself.
type budget struct {
	network memnet.Conditions
	sync    time.Duration          // of each fsync
	late    time.Duration          // the scheduling delay
	tuned   bool                   // time-outs, sessions or crash detection are not the default
	short   func(node string) bool // whether it has sessions of one second

	tally         tally // of a random test
	earlierFaults bool  // have ended, but the leader remembers them
}

// timelyLimit is the longest round trip, fsync and scheduling delay of a timely node.
const timelyLimit = 100 * time.Millisecond

// isOrdinary reports whether the cluster has default settings and timely nodes. A lost packet makes a
// round trip too long.
func (b *budget) isOrdinary() bool {
	round := 2 * (b.network.Delay + b.network.Jitter)
	return !b.tuned && max(round, b.sync, b.late) <= timelyLimit && b.network.Loss == 0 && b.network.Bandwidth == 0
}

// counted makes b the budget of a random test, and returns it.
func (b *budget) counted() *budget {
	if b.tally = slowOrTuned; b.isOrdinary() {
		b.tally = ordinaryClusters
	}
	return b
}

// newBudget returns the budget of a cluster with fast disks and default sessions.
func newBudget(network memnet.Conditions) *budget {
	return &budget{network: network, short: func(string) bool { return false }}
}

// write returns how long a write on the leader takes.
func (b *budget) write() time.Duration { return 2*b.network.Delay + b.network.Jitter + b.sync }

// backlog returns how long a link takes for what the load writes in some time.
func (b *budget) backlog(missed time.Duration) time.Duration {
	if b.network.Bandwidth == 0 {
		return 0
	}
	return missed * time.Duration(loadRate) / time.Duration(b.network.Bandwidth-loadRate)
}

// explains reports whether a finding of doctor is true of the cluster's setup.
func (b *budget) explains(c *kithtest.Cluster, f kithtype.Finding) bool {
	switch f.Code {
	case "disk-slow":
		return b.sync > 100*time.Millisecond
	case "session-short":
		return b.short(f.Subject) && slices.ContainsFunc(c.Peers().Peers, func(p *peers.Peer) bool { return !b.short(p.Name) })
	}
	return false
}
