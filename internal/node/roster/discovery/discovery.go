package discovery

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// The pause between two rounds grows from minPause to maxPause while nothing changes.
const (
	minPause = 100 * time.Millisecond
	maxPause = time.Second
)

// Config describes an empty node.
type Config struct {
	// Link describes the control port, without callbacks. Cluster may be "", and Log is required.
	Link link.Config
	// Contacts are the addresses to join, as HOST:PORT.
	Contacts []string
	// Bind is kith.Config.Bind, zero for the default. Addresses lists all IP addresses of the
	// machine.
	Bind      netip.Addr
	Addresses []netip.Addr
	// Report is the node's initial report, with the Set from an earlier run. If its entry has no
	// host, Run determines the host.
	Report Report
	// Record stores a list durably. Later calls pass the same names, perhaps with other addresses.
	Record func(*peers.Peers) error
}

// Result is the outcome of [Run].
type Result struct {
	// Exists means that a cluster exists. Otherwise Config.Record has stored the list to form one with.
	Exists bool
}

// node is the state of Run.
type node struct {
	Config
	self   link.Identity
	joiner *link.Joiner
	latest atomic.Pointer[Report] // never changed in place
}

// Run blocks until it has a result, and serves the control port meanwhile. It fails if the port or
// Record fails. If ctx ends, the error has the cause of ctx, and says what Run was waiting for.
func Run(ctx context.Context, cfg Config) (Result, error) {
	n := &node{Config: cfg}
	n.latest.Store(&cfg.Report)
	port, err := n.listen(ctx)
	if err != nil {
		return Result{}, err
	}
	defer port.Close()

	status := newStatus(cfg.Link.Log.With("listening", cfg.Link.Bind), cfg.Report.Expect)
	backoff := retry.Backoff{Min: minPause, Max: maxPause}
	for {
		seeds, exists := n.poll(ctx)
		if exists {
			return Result{Exists: true}, nil
		}
		if ctx.Err() != nil {
			return Result{}, fmt.Errorf("%w: %s", context.Cause(ctx), cmp.Or(status.waits, "no answer from "+join(cfg.Contacts)))
		}

		found, waits := n.publish(seeds)
		if len(waits) == 0 {
			if waits, err = n.advance(found); len(waits) == 0 {
				return Result{}, err
			}
		}

		if status.update(found.names(), waits, remedies(seeds, found, cfg.Report.Expect)) {
			backoff.Reset()
		}
		duty.ReportWaiting(ctx, "waiting for the expected nodes: "+status.waits)
		backoff.Sleep(ctx)
	}
}

// publish updates this node's report. It returns all reports, and why they permit no decision.
func (n *node) publish(seeds []seed) (found reports, waits []string) {
	found, waits = collect(seeds, n.self)
	own := *n.latest.Load()
	if own.Observer {
		return found, append(waits, "this observer needs a cluster")
	}

	if own.Self = n.Report.Self.Clone(); own.Self.Host() == "" {
		peerlist.SetHost(own.Self, cmp.Or(ownName(seeds, n.self), ownAddress(seeds, n.self).String()))
	}
	own.Found = nil
	if found[n.self.Name] = own; len(waits) == 0 {
		own.Found = found.names()
		found[n.self.Name] = own
	}
	n.latest.Store(&own)
	return found, waits
}

// advance records a set if the reports allow it. It returns what to wait for before the start.
func (n *node) advance(found reports) (waits []string, err error) {
	set, waits := found.decide(n.self.Name)
	if len(waits) > 0 {
		return waits, nil
	}
	list, err := found.list(set)
	if err != nil {
		return []string{err.Error()}, nil
	}
	if err := n.Record(list); err != nil {
		return nil, err
	}

	own := found[n.self.Name]
	own.Set = set
	found[n.self.Name] = own
	n.latest.Store(&own)
	return found.missing(set, len(set)), nil
}

// listen opens the control port, for requests to join only. A bootstrap that could probe this node
// would mistake it for a rival, and wait for it.
func (n *node) listen(ctx context.Context) (port *link.Link, err error) {
	if n.joiner, err = link.NewJoiner(n.Link, netip.AddrPort{}); err != nil {
		return nil, err
	}

	cfg, excuse := n.Link, n.Link.Name+" waits for the expected nodes"
	cfg.Cluster = cmp.Or(cfg.Cluster, "kith")
	cfg.OnPacket = func([]byte, netip.AddrPort, time.Time) {}
	cfg.Admit = func(_ context.Context, h link.Hello) *link.Refusal {
		if h.Purpose == link.Join {
			return nil
		}
		return &link.Refusal{Code: link.CodeNoCluster, Name: n.Link.Name, Text: excuse}
	}
	cfg.OnStream = func(conn net.Conn, _ link.Hello) {
		// The caller retries after a failure.
		_ = link.Answer(ctx, conn, func(_ context.Context, question []byte) []byte {
			var request peerlist.JoinRequest
			switch err := json.Unmarshal(question, &request); {
			case err != nil || request.DialBack: // a rejection would mean that the caller is unreachable
				return nil
			case request.Discover:
				return n.latest.Load().Encode()
			}
			reply, _ := json.Marshal(peerlist.Reject(true, "%s", excuse)) // text always encodes
			return reply
		})
	}

	if port, err = link.Listen(ctx, cfg); err == nil {
		n.self = link.Identity{Name: cfg.Name, Incarnation: cfg.Incarnation, Addr: port.Addr()}
	}
	return port, err
}

// Encode returns the answer to a peerlist.JoinRequest with Discover.
func (r Report) Encode() []byte {
	text, _ := json.Marshal(r) // numbers and text always encode
	return text
}
