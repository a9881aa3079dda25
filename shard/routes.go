package shard

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// routes caches the owners of a set for calls, so that a call takes no lock and allocates nothing to
// find its owner. A change of any of the set's locks invalidates all cached routes. The cache
// subscribes to the locks, which also makes a node without a vote learn of new owners at once, not
// with the next batch. The cache lasts until the set has no workers.
type routes struct {
	changed <-chan uint64
	epoch   atomic.Uint64 // counts the changes that were taken from changed
	owners  []atomic.Pointer[route]

	forgotten   atomic.Bool // the manager has dropped these routes, so they are no longer updated
	unsubscribe []func()    // guarded by Manager.mu

	mu     sync.Mutex       // guards shared
	shared map[route]*route // the distinct routes of the current epoch
}

// route names the owner of a shard. All shards of one owner share a route, so that it stays in the
// processor's cache.
type route struct {
	epoch uint64
	node  string
}

type routesKey struct {
	name  string
	count int
}

// follow begins to cache the routes of the set. Call it only when the set is known to exist.
func (s *Set) follow() {
	if s.currentRoutes() != nil {
		return
	}

	m, key, group := s.manager, routesKey{s.name, s.count}, s.group
	m.mu.Lock()
	r := m.routes[key]
	if r == nil {
		r = &routes{owners: make([]atomic.Pointer[route], s.count), shared: make(map[route]*route)}
		changed, unsubscribe := m.replica.Subscribe(group + "/") // the locks of its shards
		stopListening := m.replica.Listen(group, func() { m.forgetRoutes(key, group) })
		r.changed, r.unsubscribe = changed, []func(){unsubscribe, stopListening}
		m.routes[key] = r
	}
	m.mu.Unlock()

	s.routes.Store(r)
	m.forgetRoutes(key, group) // the last worker may have left before Listen
}

// currentRoutes returns the routes of the set, nil if they are not cached.
func (s *Set) currentRoutes() *routes {
	if r := s.routes.Load(); r != nil && !r.forgotten.Load() {
		return r
	}
	return nil
}

// forgetRoutes drops the routes of a set if it has no workers. Some programs use a set for each job.
func (m *Manager) forgetRoutes(key routesKey, group string) {
	exists := true // without a state, keep the routes; this is called again when the state returns
	_ = m.replica.View(func(machine *state.Machine) { exists = head(machine, statepb.QueueName_GROUP, group) != nil })
	if exists {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	if r := m.routes[key]; r != nil {
		delete(m.routes, key)
		r.forgotten.Store(true)
		for _, unsubscribe := range r.unsubscribe {
			unsubscribe()
		}
	}
}

// cachedOwner is readOwner, but may miss a change that this node is just applying.
func (s *Set) cachedOwner(index int) (node string, err error) {
	r := s.currentRoutes()
	if r == nil {
		return s.readOwner(index)
	}

	select {
	case <-r.changed:
		r.epoch.Add(1)
	default:
	}

	epoch := r.epoch.Load()
	if cached := r.owners[index].Load(); cached != nil && cached.epoch == epoch {
		return cached.node, nil
	}

	if node, err = s.readOwner(index); err == nil {
		r.owners[index].Store(r.share(route{epoch, node}))
	}
	return node, err
}

func (r *routes) share(wanted route) *route {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.shared[wanted] == nil {
		maps.DeleteFunc(r.shared, func(other route, _ *route) bool { return other.epoch < wanted.epoch })
		r.shared[wanted] = &wanted
	}
	return r.shared[wanted]
}

// readOwner returns the node that owns a shard. The error is ErrNoOwner or errNoState.
func (s *Set) readOwner(index int) (node string, err error) {
	var holder *state.Slot
	err = s.manager.replica.View(func(m *state.Machine) { holder = head(m, statepb.QueueName_LOCK, s.lock(index)) })

	switch {
	case err != nil:
		return "", errNoState
	case holder == nil:
		return "", ErrNoOwner
	}

	s.follow()
	return queue.Name(holder.Member), nil
}
