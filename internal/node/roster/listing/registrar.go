package listing

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/roster/placement"
)

// Registrar serves the requests of nodes that want an entry in the peers list, or a new address in
// their entry. It is safe for concurrent use.
type Registrar struct {
	node    Node
	batches batcher

	mu      sync.Mutex // guards waiting
	waiting placement.Waiting
}

// NewRegistrar returns a Registrar for the node. Once the given context has ended, the Registrar's
// writes fail.
func NewRegistrar(running context.Context, node Node) *Registrar {
	return &Registrar{node: node, batches: batcher{node: node, running: running}}
}

// Place adds a node to the cluster's list, or updates its entry. It may first dial addresses to
// learn which nodes run there; ctx limits those probes. It then makes two writes at most, and waits
// up to JoinTimeout for each.
func (r *Registrar) Place(ctx context.Context, request placement.Request) peerlist.JoinReply {
	facts := placement.Facts{List: r.node.Peers(), Recorded: r.node.Recorded}
	d := r.decide(request, facts)
	for d.Probe != nil {
		facts.Probed = append(facts.Probed, placement.Result{Probe: *d.Probe, Runs: r.node.runs(ctx, *d.Probe)})
		d = r.decide(request, facts)
	}

	if d.Verdict == placement.Clone { // there is nothing to write
		_, reply := d.Apply(facts.List)
		return reply
	}

	reply := r.batches.apply(d)
	reply.Advice = d.Advice
	return reply
}

// decide calls placement.Decide. Each call reads the members and the waiting requests again, because
// both can change during a probe. The decision is made and the request is recorded under one lock.
// So if two nodes swap their addresses at the same moment, the second request finds the first.
func (r *Registrar) decide(request placement.Request, facts placement.Facts) placement.Decision {
	for _, m := range r.node.Cluster.Status().Members {
		facts.Members = append(facts.Members, m.Name)
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	facts.Waiting = r.waiting.Requests(now)
	d := placement.Decide(request, facts)
	r.waiting.Record(d, now)
	return d
}

// isInTheWay reports whether another node waits for this node's listed address.
func (r *Registrar) isInTheWay() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting.For(r.node.Name, time.Now())
}

// DialBack dials the control address that the caller advertises, and replies whether the caller
// answers there. If nothing answers, the reply has Later set. This node does not reveal its
// identity when it dials, because the address may belong to another cluster. DialBack blocks as
// link.Link.Dial does.
func (r *Registrar) DialBack(ctx context.Context, hello link.Hello) peerlist.JoinReply {
	other, err := r.node.Link.Identify(ctx, hello.Addr.String())
	switch {
	case other.Name == hello.Name && other.Incarnation == hello.Incarnation:
		return peerlist.JoinReply{}
	case other.Name != "":
		return peerlist.Reject(false, "another node, called %s, runs there", other.Name)
	}

	_, refused := errors.AsType[*link.Refusal](err)
	cause, _ := link.DescribeDialError(err)
	certain := refused || link.FailureOf(err) != link.FailureSilent && link.FailureOf(err) != link.FailureOther
	return peerlist.Reject(!certain, "%s", cause)
}
