package faults_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
)

// queueSpec is a lock, a semaphore or a group.
type queueSpec struct {
	name  string // also in the history
	limit int    // number of holders
	group bool
}

// queueSpecs are used by all clients. The last one is used with Lead.
var queueSpecs = []queueSpec{{"key-lock", 1, false}, {"key-semaphore", 2, false}, {"key-group", 1, true}, {"key-led", 1, true}}

// queueClients are clients that use queueSpecs, some on each node.
type queueClients struct {
	h     *check.Recorder
	seed  uint64
	names []string // of the nodes
	node  func(name string) func() *kith.Node
	think time.Duration
}

// firstQueueClient is the ID of the first client. Clients are distributed over the nodes in turn.
const firstQueueClient = 2000

// firstHandleClient is the number, on its node, of the first client that uses handles.
const firstHandleClient = 100

// queueClient uses one queueSpec on one node.
type queueClient struct {
	*queueClients
	queueSpec
	id     int
	node   func() *kith.Node
	chance *rand.Rand
	wrote  int
	handle *kith.Client // that takes the slots; nil if the node does
}

// newClient returns the i-th client on the n-th node.
func (q *queueClients) newClient(n, i int, spec queueSpec) *queueClient {
	id := firstQueueClient + i*len(q.names) + n
	return &queueClient{
		queueClients: q,
		queueSpec:    spec,
		id:           id,
		node:         q.node(q.names[n]),
		chance:       rand.New(rand.NewPCG(q.seed, uint64(id))),
	}
}

// owner returns the owner of the client's slots.
func (c *queueClient) owner(node *kith.Node) sim.Owner {
	if c.handle != nil {
		return c.handle
	}
	return node
}

// memberName returns the option for a member's name. The clients of one node need names, and
// handles do not.
func (c *queueClient) memberName(name string) []group.JoinOption {
	if c.handle != nil {
		return nil
	}
	return []group.JoinOption{group.Name(name)}
}

// run starts the clients and observers, and returns when ctx has ended and all are done.
func (q *queueClients) run(ctx context.Context, each int) {
	var wg sync.WaitGroup
	for n, name := range q.names {
		for i := range each * len(queueSpecs) {
			c := q.newClient(n, i, queueSpecs[i%len(queueSpecs)])
			wg.Go(func() {
				for c.pause(ctx, q.think) {
					if node := c.node(); node != nil {
						c.holdOnce(ctx, node)
					}
				}
			})
		}
		o := &queueObserver{queueClients: q, name: name, node: q.node(name), chance: rand.New(rand.NewPCG(q.seed, uint64(n)))}
		wg.Go(func() { o.run(ctx) })
		wg.Go(func() { o.watch(ctx) })
	}
	wg.Wait()
}

// nodeStopped records that the clients on a node have stopped.
func (q *queueClients) nodeStopped(name string) { q.h.ClientsStopped(q.clientsOn(name)) }

// nodeDrains records that a node is being removed, until done is called.
func (q *queueClients) nodeDrains(name string) (done func()) { return q.h.Drain(q.clientsOn(name)) }

func (q *queueClients) clientsOn(name string) func(client int) bool {
	return func(client int) bool {
		return client >= firstQueueClient && q.names[(client-firstQueueClient)%len(q.names)] == name
	}
}

// pause waits for a random time with the given mean, and reports whether ctx is still valid.
func (c *queueClient) pause(ctx context.Context, mean time.Duration) bool {
	t := time.NewTimer(time.Duration(c.chance.ExpFloat64() * float64(mean)))
	defer t.Stop()
	select {
	case <-t.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// holdOnce tries to hold once.
func (c *queueClient) holdOnce(ctx context.Context, node *kith.Node) {
	switch {
	case strings.HasSuffix(c.name, "-led"):
		c.lead(ctx, node)
	case c.group:
		c.join(node)
	default:
		c.acquire(node)
	}
}

// randomTimeout returns a context that ends after a random time, which is recorded first.
func (c *queueClient) randomTimeout(hold *check.Acquisition) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	t := time.AfterFunc(time.Duration(50+c.chance.IntN(5000))*time.Millisecond, func() {
		hold.Cancel()
		cancel()
	})
	return ctx, func() {
		t.Stop()
		cancel()
	}
}

func (c *queueClient) acquire(node *kith.Node) {
	limit := c.limit
	if limit > 1 {
		limit += c.chance.IntN(2) // as during a rollout of a new limit
	}
	hold := c.h.Acquire(c.id, c.name, limit)
	ctx, cancel := c.randomTimeout(hold)
	defer cancel()
	l := c.owner(node).Lock(c.name, lock.Limit(limit), lock.Data([]byte(hold.Label)))
	acquire := l.Acquire
	if c.chance.IntN(4) == 0 {
		acquire = l.TryAcquire
	}
	held, err := acquire(ctx)
	if taken, ok := errors.AsType[*lock.HeldError](err); ok {
		hold.Refused(taken.Holder.Token)
		return
	}
	if err != nil {
		hold.Cancel()
		return
	}
	defer context.AfterFunc(held.Context(), hold.End)()
	if granted(hold, held.Context(), held.Token()) {
		c.writeGuarded(held.Context(), node, hold, held)
	}
	hold.End()
	c.leave(hold, held.Release)
	c.writeLate(node, hold, held)
}

// granted records a grant, unless ctx has ended already.
func granted(hold *check.Acquisition, ctx context.Context, token uint64) bool {
	if ctx.Err() == nil {
		hold.Granted(token)
		return true
	}
	hold.Cancel()
	hold.Queued(token)
	return false
}

// leave releases, in one of five cases with a timeout of a few milliseconds.
func (c *queueClient) leave(hold *check.Acquisition, leave func(context.Context) error) {
	timeout := 3 * time.Second
	if c.chance.IntN(5) == 0 {
		timeout = time.Duration(c.chance.IntN(4)) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if leave(ctx) == nil {
		hold.Released()
	}
}

func (c *queueClient) join(node *kith.Node) {
	hold := c.h.Acquire(c.id, c.name, c.limit)
	ctx, cancel := c.randomTimeout(hold)
	defer cancel()
	options := append(c.memberName(hold.Label), group.Data([]byte(hold.Label)))
	member, err := c.owner(node).Group(c.name).Join(ctx, options...)
	if err != nil {
		hold.Cancel()
		return
	}
	hold.Queued(member.Token())
	defer context.AfterFunc(member.Context(), func() { hold.Cancel(); hold.End() })()
	if c.chance.IntN(3) == 0 {
		member.Update(ctx, []byte(hold.Label+"/again"))
	}
	if member.Wait(ctx, c.limit) == nil && granted(hold, member.Context(), member.Token()) {
		c.writeGuarded(member.Context(), node, hold, member.First(c.limit))
	}
	hold.Cancel()
	hold.End()
	c.leave(hold, member.Leave)
	c.writeLate(node, hold, member)
}

// lead calls Lead, which may call back more than once, for some seconds.
func (c *queueClient) lead(ctx context.Context, node *kith.Node) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(1+c.chance.IntN(8))*time.Second)
	defer cancel()
	next := c.h.Acquire(c.id, c.name, c.limit)
	c.owner(node).Group(c.name).Lead(ctx, c.limit, func(ctx context.Context) error {
		hold := next
		defer func() { next = c.h.Acquire(c.id, c.name, c.limit) }() // Lead may call back again
		defer context.AfterFunc(ctx, hold.End)()
		member := group.MemberOf(ctx)
		if granted(hold, ctx, member.Token()) {
			c.writeGuarded(ctx, node, hold, member)
		}
		hold.End()
		c.writeLate(node, hold, member)
		return nil
	}, c.memberName(fmt.Sprint("c", c.id))...)
}

// writeGuarded writes some keys with kv.IfHeld, one of them after the end of ctx.
func (c *queueClient) writeGuarded(ctx context.Context, node *kith.Node, hold *check.Acquisition, holder kv.Holder) {
	pause := 40 * time.Millisecond
	if c.handle != nil || c.chance.IntN(12) == 0 { // longer than the session's TTL
		pause = 2 * time.Second
	}
	for range c.chance.IntN(4) {
		if !c.pause(ctx, pause) {
			break
		}
		c.guardedWrite(node, hold, holder)
	}
	if ctx.Err() != nil {
		c.guardedWrite(node, hold, holder)
	}
}

// writeLate writes with kv.IfHeld after the release, in one of four cases.
func (c *queueClient) writeLate(node *kith.Node, hold *check.Acquisition, holder kv.Holder) {
	if c.chance.IntN(4) == 0 && c.pause(node.Context(), 50*time.Millisecond) {
		c.guardedWrite(node, hold, holder)
	}
}

// guardedWrite writes a key with kv.IfHeld.
func (c *queueClient) guardedWrite(node *kith.Node, hold *check.Acquisition, holder kv.Holder) {
	c.wrote++
	op := check.Op{Kind: check.Set, Key: "guarded/" + c.name, Value: fmt.Sprintf("q%d-%d", c.id, c.wrote)}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	call := c.h.Call(c.id, op)
	hold.Guard(call)
	call.Return(check.Do(ctx, node.KV(), op, kv.IfHeld(holder)))
}

// queueObserver reads queues on one node, and sometimes revokes a position.
type queueObserver struct {
	*queueClients
	name   string
	node   func() *kith.Node
	chance *rand.Rand
}

func (o *queueObserver) run(ctx context.Context) {
	for {
		select {
		case <-time.After(time.Duration(100+o.chance.IntN(1200)) * time.Millisecond):
		case <-ctx.Done():
			return
		}
		if node := o.node(); node != nil {
			o.observe(node, queueSpecs[o.chance.IntN(len(queueSpecs)-1)])
		}
	}
}

func (o *queueObserver) observe(node *kith.Node, r queueSpec) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	look := o.h.ReadQueue(o.name, r.name)
	slots, revision, err := queueSlots(ctx, node, r)
	if err != nil {
		return
	}
	look.Return(revision, slots)
	if n := len(slots); n > 0 && o.chance.IntN(8) == 0 {
		token := slots[o.chance.IntN(n)].Token
		o.h.Revoke(r.name, token)
		if r.group {
			node.Group(r.name).Revoke(ctx, token)
		} else {
			node.Lock(r.name).Revoke(ctx, token)
		}
	}
}

// queueSlots returns the holders and waiters of a queue.
func queueSlots(ctx context.Context, node *kith.Node, r queueSpec) (slots []check.Slot, revision uint64, err error) {
	if r.group {
		for view, err := range node.Group(r.name).Watch(ctx) {
			return groupSlots(view), view.Revision, err
		}
		return nil, 0, context.Cause(ctx)
	}
	e, err := node.Lock(r.name).Explain(ctx)
	for _, all := range [][]lock.Contender{e.Holders, e.Waiters} {
		for _, c := range all {
			slots = append(slots, check.Slot{Token: c.Token, Label: string(c.Data)})
		}
	}
	return slots, e.Revision, err
}

func groupSlots(v group.View) (slots []check.Slot) {
	for _, m := range v.Members {
		label, _, _ := strings.Cut(string(m.Data), "/")
		slots = append(slots, check.Slot{Token: m.Token, Label: label})
	}
	return slots
}

// watch records the group's changes until ctx ends, also across restarts of the node.
func (o *queueObserver) watch(ctx context.Context) {
	for ctx.Err() == nil {
		if node := o.node(); node != nil {
			for view, err := range node.Group("key-group").Watch(ctx) {
				if err == nil {
					o.h.WatchQueue(o.name, "key-group").Return(view.Revision, groupSlots(view))
				}
			}
		}
		sim.Pause(ctx)
	}
}

// awaitEmptyQueues waits until all queues are empty on all nodes.
func awaitEmptyQueues(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		for _, r := range slices.Concat(queueSpecs, handleSpecs) {
			var left []check.Slot
			deadline := time.Now().Add(time.Minute)
			for {
				var err error
				left, _, err = queueSlots(t.Context(), n, r)
				if err == nil && len(left) == 0 {
					break
				}
				if time.Now().After(deadline) {
					t.Fatalf("a minute after the end %s still has in %s: %v (%v)", n.Name(), r.name, left, err)
				}
				time.Sleep(100 * time.Millisecond)
			}
		}
	}
}

// acquireOnAllNodes acquires each lock three times on every node at the same time, and checks that all get it.
func acquireOnAllNodes(t *testing.T, q *queueClients, c *kithtest.Cluster) {
	t.Helper()
	var wg sync.WaitGroup
	for i := range 3 * len(q.names) {
		node := c.Node(q.names[i%len(q.names)])
		for _, r := range queueSpecs[:2] {
			wg.Go(func() {
				hold := q.h.Acquire(firstQueueClient+i, r.name, r.limit)
				ctx := sim.WithTimeout(t, time.Minute)
				held, err := node.Lock(r.name, lock.Limit(r.limit), lock.Data([]byte(hold.Label))).Acquire(ctx)
				if err != nil {
					hold.Cancel()
					t.Errorf("%s did not get %s: %v", node.Name(), r.name, err)
					return
				}
				hold.Granted(held.Token())
				time.Sleep(5 * time.Millisecond)
				hold.End()
				if err := held.Release(ctx); err != nil {
					t.Errorf("%s: %s: %v", node.Name(), r.name, err)
				}
				hold.Released()
			})
		}
	}
	wg.Wait()
}
