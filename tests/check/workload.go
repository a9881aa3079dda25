package check

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// Mix says how often each kind of operation is done, relative to the others.
type Mix struct {
	Get, Set, CompareAndSet, Create, Delete, DeleteAt int
	// Txn is for transactions over two keys, List and DeletePrefix for all keys: they make the
	// search harder. Use them in short histories.
	Txn, List, DeletePrefix int
}

// SingleKey is a mix of operations on one key each.
func SingleKey() Mix {
	return Mix{Get: 40, Set: 30, CompareAndSet: 15, Create: 5, Delete: 5, DeleteAt: 5}
}

// MultiKey is a mix of all operations.
func MultiKey() Mix {
	return Mix{Get: 25, Set: 20, CompareAndSet: 10, Create: 5, Delete: 5, DeleteAt: 5, Txn: 15, List: 12, DeletePrefix: 3}
}

// Workload is a number of clients that do random operations. What a client does follows
// from Seed, its number, and the results it got.
type Workload struct {
	Seed    uint64
	Clients int
	// Ops is how many operations each client does. 0: until the context ends.
	Ops int
	// Keys is the number of keys, named Prefix and a number.
	Keys   int
	Prefix string
	Mix    Mix
	// Think is the mean pause between the operations of a client, and Timeout limits each
	// operation, if it is not 0.
	Think, Timeout time.Duration
}

// Run runs the clients, numbered from 0, and records what they do. It blocks until they
// are done. When ctx ends they stop, and so do operations in progress.
func (w Workload) Run(ctx context.Context, r *Recorder, dial func(client int) Client) {
	var clients sync.WaitGroup
	for i := range w.Clients {
		c := &workloadClient{Workload: w, client: i, rand: rand.New(rand.NewPCG(w.Seed, uint64(i))), known: make(map[string]uint64)}
		conn := dial(i)
		clients.Go(func() { c.run(ctx, r, conn) })
	}
	clients.Wait()
}

// workloadClient is one client of a workload.
type workloadClient struct {
	Workload
	client int
	rand   *rand.Rand
	writes int               // makes values unique
	known  map[string]uint64 // the revisions of keys in the latest results
}

func (c *workloadClient) run(ctx context.Context, r *Recorder, conn Client) {
	for i := 0; (c.Ops == 0 || i < c.Ops) && ctx.Err() == nil; i++ {
		op := c.next()
		c.learn(op, c.do(ctx, r, conn, op))
		wakeup.Sleep(ctx, time.Duration(c.rand.ExpFloat64()*float64(c.Think)))
	}
}

func (c *workloadClient) do(ctx context.Context, r *Recorder, conn Client, op Op) Result {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	return r.Do(ctx, c.client, conn, op)
}

// next draws an operation.
func (c *workloadClient) next() Op {
	key := c.key()
	current := []Condition{{key, c.known[key]}}
	m := c.Mix
	choices := []struct {
		weight int
		op     func() Op
	}{
		{m.Get, func() Op { return Op{Kind: Get, Key: key} }},
		{m.Set, func() Op { return c.set(key) }},
		{m.CompareAndSet, func() Op { return Op{Kind: Set, Key: key, Value: c.value(), If: current} }},
		{m.Create, func() Op { return Op{Kind: Set, Key: key, Value: c.value(), If: []Condition{{Key: key}}} }},
		{m.Delete, func() Op { return Op{Kind: Delete, Key: key} }},
		{m.DeleteAt, func() Op { return Op{Kind: Delete, Key: key, If: current} }},
		{m.Txn, func() Op { return c.txn(key) }},
		{m.List, func() Op { return Op{Kind: List, Key: c.Prefix} }},
		{m.DeletePrefix, func() Op { return Op{Kind: DeletePrefix, Key: c.Prefix} }},
	}
	total := 0
	for _, choice := range choices {
		total += choice.weight
	}
	n := c.rand.IntN(total)
	for _, choice := range choices {
		if n -= choice.weight; n < 0 {
			return choice.op()
		}
	}
	panic("unreachable")
}

func (c *workloadClient) key() string { return fmt.Sprint(c.Prefix, c.rand.IntN(c.Keys)) }

func (c *workloadClient) value() string {
	c.writes++
	return fmt.Sprintf("c%d-%d", c.client, c.writes)
}

func (c *workloadClient) set(key string) Op { return Op{Kind: Set, Key: key, Value: c.value()} }

// txn changes two keys if the first is still at the known revision, otherwise it reads both.
func (c *workloadClient) txn(key string) Op {
	other := c.key()
	op := Op{Kind: Txn, If: []Condition{{key, c.known[key]}}, Else: []Op{{Kind: Get, Key: key}}}
	op.Then = []Op{{Kind: Get, Key: other}, c.set(key)}
	if other != key {
		op.Then = append(op.Then, []Op{c.set(other), {Kind: Delete, Key: other}}[c.rand.IntN(2)])
		op.Else = append(op.Else, Op{Kind: Get, Key: other})
	}
	return op
}

// learn remembers the revisions in a result, for later conditions.
func (c *workloadClient) learn(op Op, r Result) {
	if r.Outcome != outcome.Done {
		return
	}
	if r.Conflict && op.Kind != Txn {
		c.known[op.Key] = r.Revision
	}
	o := Operation{Op: op, Result: r}
	for done, result := range o.results() {
		switch done.Kind {
		case Get:
			c.known[done.Key] = result.Revision
		case Set:
			c.known[done.Key] = r.Revision
		case Delete:
			delete(c.known, done.Key)
		case List, DeletePrefix:
			clear(c.known)
		}
		for _, e := range result.Entries {
			c.known[e.Key] = e.Revision
		}
	}
}
