// Package doctor has the checks of "kith status" and "kith doctor". It describes in words what
// needs attention, with the remedy.
//
//   - One node: [Problems] collects what it knows at the moment, and [Node.Peers] tries the ports
//     of its peers.
//   - The cluster: [Diagnose] compares the checkups of all nodes.
//   - A machine: [ExamineFiles] and [ExamineMachine] work without a node.
package doctor

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

// Peer is how a node reaches a peer.
type Peer = kithtype.PeerCheckup

// Port is the result of an attempt to reach a port.
type Port = kithtype.PortCheckup

const (
	// timeout limits the attempts to reach one port.
	timeout = 2 * time.Second
	// maxProbes is how many peers are tried at the same time.
	maxProbes = 16
	// maxPings is how many packets may be lost before UDP counts as blocked.
	maxPings = 4
)

// Node is what a checkup uses of a node.
type Node struct {
	Fleet
	Name string
	Link *link.Link
	// Ping sends a packet to a peer.
	Ping func(name string) (time.Duration, error)
	// Request sends a message to a peer, and Endpoint returns where. Request is nil for a node
	// without messages.
	Request  func(ctx context.Context, name string) error
	Endpoint func(name string) string
}

// Peers tries to reach each peer of [Fleet.Examined], but not the node itself, on each port. It
// blocks until that is done or ctx ends.
func (n Node) Peers(ctx context.Context) []Peer {
	all := []Peer{}
	for _, name := range n.Examined() {
		if name != n.Name {
			all = append(all, Peer{Name: name})
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, maxProbes)
	for i := range all {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			n.examine(ctx, &all[i])
		})
	}
	return all
}

func (n Node) examine(ctx context.Context, c *Peer) {
	addr, err := gossip.Locate(n.List, n.Members, c.Name)
	if err != nil {
		return
	}
	m, known := membership.View{Members: n.Members}.Find(c.Name)
	if known {
		c.Gossip = m.Status.String()
	}
	c.Control = try(ctx, addr, func(ctx context.Context) error {
		_, _, err := n.Link.Dial(ctx, link.Call{Name: c.Name, Addr: addr, Purpose: link.Probe})
		return err
	})
	if c.Control.Failure != "" {
		return
	}
	if m.Status == membership.StatusAlive {
		c.Packets = try(ctx, addr, func(ctx context.Context) error {
			var err error
			for range maxPings {
				if _, err = n.Ping(c.Name); err == nil || ctx.Err() != nil {
					return err
				}
			}
			return errors.Join(err, context.DeadlineExceeded)
		})
	}
	if m.MessagePort != 0 && n.Request != nil { // both carry messages
		c.Messages = try(ctx, strings.TrimPrefix(n.Endpoint(c.Name), "tcp://"), func(ctx context.Context) error { return n.Request(ctx, c.Name) })
	}
}

// try describes the result of an attempt to reach a port.
func try(ctx context.Context, addr string, reach func(context.Context) error) Port {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := reach(ctx)
	if err == nil {
		return Port{Address: addr}
	}
	text, _ := link.DescribeDialError(err)
	return Port{Address: addr, Failure: string(link.FailureOf(err)), Error: text}
}
