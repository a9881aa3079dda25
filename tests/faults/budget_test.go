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
	short   func(node string) bool // whether it has sessions of one second

	earlierFaults bool // have ended, but the leader remembers them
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
