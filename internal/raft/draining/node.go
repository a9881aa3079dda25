package draining

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/kithtype"
)

// DefaultPatience is how long a removal waits for the work of a node without package replica.
const DefaultPatience = 10 * time.Second

// Node is the drain of one node, as its own work sees it. The zero value is a fit node without work.
// Its methods are safe for concurrent use, and only Settle blocks.
type Node struct {
	// Settle blocks until the cluster knows whether this node drains, or until ctx ends, and for a
	// few seconds at most. Work calls it before it competes with other nodes, so that a node that
	// starts in a drain gets none. The node sets it before its start returns.
	Settle func(ctx context.Context)

	avoided  atomic.Pointer[map[string]bool] // nil while all nodes take work
	patience atomic.Pointer[func() time.Duration]

	mu      sync.Mutex // guards the fields below
	status  kithtype.Drain
	changed chan struct{} // nil until Status is called
	work    map[*Work]struct{}
}

// Status returns this node's drain without its Work, and a channel that is closed when the drain of
// any node may have changed. The caller must not change the result's slices.
func (n *Node) Status() (_ kithtype.Drain, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.changed == nil {
		n.changed = make(chan struct{})
	}
	return n.status, n.changed
}

// Avoids reports whether a node, which may be this one, should get no calls or jobs while others can
// take them. It is the opposite of [TakesWork], as of the last change, and costs almost nothing.
func (n *Node) Avoids(node string) bool {
	avoided := n.avoided.Load()
	return avoided != nil && (*avoided)[node]
}

// Update is for package drainer. It replaces the results of Status and Avoids, and closes the
// channel of Status.
func (n *Node) Update(status kithtype.Drain, avoided map[string]bool) {
	if len(avoided) == 0 {
		n.avoided.Store(nil)
	} else {
		n.avoided.Store(&avoided)
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	if n.status = status; n.changed != nil {
		close(n.changed)
		n.changed = nil
	}
}

// Work names what one part of a node has yet to hand over or to finish in the drain d, such as
// `3 jobs of "deploys"`. It omits work that stays because no other node can take it, unless d.Leaves().
// The node calls it several times a second, but only while it drains. It must not block.
type Work func(d kithtype.Drain) []string

// AddWork makes "kith drain --wait" and a removal wait until work returns nothing, or remove is called.
func (n *Node) AddWork(work Work) (remove func()) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.work == nil {
		n.work = make(map[*Work]struct{})
	}
	n.work[&work] = struct{}{}

	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.work, &work)
	}
}

// AddWorkWhile is AddWork for work that has no owner to remove it. The node removes it as soon as it
// finds that exists, which must not block, returns false.
func (n *Node) AddWorkWhile(work Work, exists func() bool) {
	var remove atomic.Pointer[func()]
	remove.Store(new(n.AddWork(func(d kithtype.Drain) []string {
		if exists() {
			return work(d)
		}
		if remove := remove.Load(); remove != nil {
			(*remove)()
		}
		return nil
	})))
}

// Remaining returns the results of all functions of AddWork, in any order.
func (n *Node) Remaining(d kithtype.Drain) (names []string) {
	n.mu.Lock()
	all := slices.Collect(maps.Keys(n.work))
	n.mu.Unlock()

	for _, work := range all {
		names = append(names, (*work)(d)...)
	}
	return names
}

// SetPatience replaces [DefaultPatience] with the result of a function, which must not block.
func (n *Node) SetPatience(patience func() time.Duration) { n.patience.Store(&patience) }

// Patience returns how long a removal waits for this node's work.
func (n *Node) Patience() time.Duration {
	if patience := n.patience.Load(); patience != nil {
		return (*patience)()
	}
	return DefaultPatience
}

type hurryKey struct{}

// Hurry returns a context with which a removal does not wait until its nodes are removable.
func Hurry(ctx context.Context) context.Context { return context.WithValue(ctx, hurryKey{}, true) }

// Hurries reports whether ctx derives from a result of [Hurry].
func Hurries(ctx context.Context) bool { return ctx.Value(hurryKey{}) != nil }
