package shard

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/transport"
)

// Set is a fixed number of shards with a name, shared by the whole cluster. kith's Node.Shards
// returns one. It is safe for concurrent use.
type Set struct {
	manager *Manager
	queues  *queue.Manager // the queues of the node or client that runs the workers
	client  bool
	name    string
	count   int
	group   string // the name of the workers' group, and the subject of calls
	invalid error  // an invalid argument or option, which all calls return

	// Each sets these fields.
	keys      string // see record.Worker.Keys
	keyHealth *keyHealth

	routes atomic.Pointer[routes] // nil until the set is known to exist

	weight         int
	drainTimeout   time.Duration
	loadTimeout    time.Duration // 0: the default
	maxMoves       int           // 0: the default
	maxLoads       int           // 0: the default
	maxShards      int           // 0: any number
	minWorkers     int
	handlerOptions []transport.HandleOption
}

// Set returns the set with this name and count. Applications call Node.Shards.
func (m *Manager) Set(name string, count int, options ...Option) *Set {
	s := &Set{
		manager:      m,
		queues:       m.queues,
		name:         name,
		count:        count,
		group:        state.ShardPrefix + name,
		weight:       1,
		drainTimeout: m.drainTimeout,
	}

	for _, o := range options {
		if o == nil {
			s.invalid = fmt.Errorf("%w: an option is nil", ErrInvalid)
			continue
		}
		o(s)
	}

	s.invalid = cmp.Or(checkName(name), checkCount(count), s.invalid)
	for longest := m.longestDrain.Load(); s.invalid == nil && int64(s.drainTimeout) > longest; longest = m.longestDrain.Load() {
		m.longestDrain.CompareAndSwap(longest, int64(s.drainTimeout))
		wakeup.Signal(m.longerDrain)
	}
	return s
}

// DrainTimeout returns the longest [DrainTimeout] of the sets that this node has opened, 0 if there is
// none. The channel, which is for one reader, has a value when that time may have grown. Package
// replica logs the time as part of the limit of a stop.
func (m *Manager) DrainTimeout() (longest time.Duration, grown <-chan struct{}) {
	return time.Duration(m.longestDrain.Load()), m.longerDrain
}

// ClientSet is like Set, but for a client of this node. queues is the client's manager of slots.
// Applications call Client.Shards.
func (m *Manager) ClientSet(queues *queue.Manager, name string, count int, options ...Option) *Set {
	s := m.Set(name, count, options...)
	s.queues, s.client = queues, true
	return s
}

func checkName(name string) error {
	if name == "" || len(name) > maxNameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("%w: the name must be 1 to %d bytes of UTF-8 without control characters", ErrInvalid, maxNameBytes)
	}
	return nil
}

func checkCount(count int) error {
	if count < 1 || count > MaxCount {
		return fmt.Errorf("%w: %d shards; want 1 to %d", ErrInvalid, count, MaxCount)
	}
	return nil
}

// Name returns the name of the set.
func (s *Set) Name() string { return s.name }

// Count returns the number of shards.
func (s *Set) Count() int { return s.count }

// Of returns the index of the shard that a key belongs to. See the function [Of].
func (s *Set) Of(key string) int { return Of(key, s.count) }

// Of returns the index of the shard that a key belongs to, from 0 to count-1: the first eight bytes
// of the key's SHA-256, as an unsigned big-endian number, modulo count. This never changes, so you
// can store the result or compute it in another language. Of returns 0 if count is below 1.
func Of(key string, count int) int {
	return int(journal.KeyHash(key) % uint64(max(count, 1)))
}

// Owner is the owner of a shard.
type Owner struct {
	// Index is the index of the shard.
	Index int
	// Node is the name of the node that owns it.
	Node string
	// Token is the owner's fencing token.
	Token uint64
}

// Owner returns the owner of the shard that a key belongs to. It does not block: it reads this
// node's copy of the state, which can be old on a node that is cut off.
//
// The errors are [ErrNoOwner], [ErrNoWorkers], [ErrCount], [ErrInvalid], or an error that says why
// the node has no state. The result's Index is set even after an error.
func (s *Set) Owner(key string) (Owner, error) {
	const op = "find the owner in shards"
	index := s.Of(key)
	if s.invalid != nil {
		return Owner{Index: index}, notDone(op, s.name, s.invalid)
	}

	var first, holder *state.Slot
	err := s.manager.replica.View(func(m *state.Machine) {
		first = head(m, statepb.QueueName_GROUP, s.group)
		holder = head(m, statepb.QueueName_LOCK, s.lock(index))
	})
	if err == nil {
		err = s.checkWorkers(first)
	}
	if err == nil {
		s.follow()
	}
	if err == nil && holder == nil {
		err = ErrNoOwner
	}

	if err != nil {
		return Owner{Index: index}, notDone(op, s.name, err)
	}
	return Owner{Index: index, Node: queue.Name(holder.Member), Token: holder.Token}, nil
}

// checkWorkers returns an error unless there is a first worker, and it uses the count of s.
func (s *Set) checkWorkers(first *state.Slot) error {
	if first == nil {
		return ErrNoWorkers
	}
	if r := record.DecodeWorker(first); r.Count != s.count {
		return &CountError{Count: s.count, Actual: r.Count, Node: r.Node}
	}
	return nil
}

// lock returns the name of a shard's lock.
func (s *Set) lock(index int) string { return state.ShardLock(s.name, index) }

// head returns the first slot of a queue, nil if there is none. Slots stay valid after the View.
func head(m *state.Machine, kind statepb.QueueName_Kind, name string) *state.Slot {
	if q, ok := m.Queue(kind, name); ok {
		return q.Slots[0]
	}
	return nil
}
