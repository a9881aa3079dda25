package check

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/base/outcome"
)

// Shards checks what the owners and the callers of one set of shards report:
//
//   - A shard has at most one owner that relies on it.
//   - Each owner has a higher token than those before it.
//   - Fenced writes take effect in the order of their tokens, and none that began after a later
//     owner had started.
//   - A call runs at most once, and as its outcome says.
//
// The zero Shards is ready to use. Its methods are safe for concurrent use.
type Shards struct {
	mu         sync.Mutex // guards the fields below
	owners     map[int][]*ShardOwner
	writes     map[int][]shardWrite // those that took effect
	handled    map[string]int       // by call
	outcomes   map[string]outcome.Outcome
	violations []error
}

// ShardOwner is one ownership of a shard.
type ShardOwner struct {
	shards *Shards
	index  int
	node   string
	token  uint64
	relies func() bool
}

type shardWrite struct{ revision, token uint64 }

// Own records that a node starts to work on a shard. relies reports whether it still relies on
// owning it; once it has returned false, it must stay so. It must not block.
func (s *Shards) Own(index int, node string, token uint64, relies func() bool) *ShardOwner {
	s.mu.Lock()
	defer s.mu.Unlock()

	o := &ShardOwner{shards: s, index: index, node: node, token: token, relies: relies}
	if !relies() { // it lost the shard before it could report
		return o
	}

	for _, other := range s.owners[index] {
		if other.relies() {
			s.violate("shard %d has two owners: %v and %v", index, other, o)
		}
		if other.token >= token {
			s.violate("the token of shard %d does not grow: %v follows %v", index, o, other)
		}
	}

	if s.owners == nil {
		s.owners = make(map[int][]*ShardOwner)
	}
	s.owners[index] = append(s.owners[index], o)
	return o
}

// String names the node and the token.
func (o *ShardOwner) String() string { return fmt.Sprintf("%s with token %d", o.node, o.token) }

// Write records the beginning of a fenced write. Call accepted with its revision if it succeeds.
func (o *ShardOwner) Write() (accepted func(revision uint64)) {
	s := o.shards
	s.mu.Lock()
	defer s.mu.Unlock()

	late := slices.ContainsFunc(s.owners[o.index], func(other *ShardOwner) bool { return other.token > o.token })
	return func(revision uint64) {
		s.mu.Lock()
		defer s.mu.Unlock()

		if late {
			s.violate("shard %d accepted a late write of %v at revision %d", o.index, o, revision)
		}
		if s.writes == nil {
			s.writes = make(map[int][]shardWrite)
		}
		s.writes[o.index] = append(s.writes[o.index], shardWrite{revision, o.token})
	}
}

// Handle records that the owner runs the call with this ID, whose key belongs to shard index.
func (o *ShardOwner) Handle(id string, index int) {
	s := o.shards
	s.mu.Lock()
	defer s.mu.Unlock()

	if index != o.index {
		s.violate("call %s for shard %d reached shard %d", id, index, o.index)
	}
	if s.handled == nil {
		s.handled = make(map[string]int)
	}
	s.handled[id]++
}

// Return records the result of the call with this ID.
func (s *Shards) Return(id string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.outcomes == nil {
		s.outcomes = make(map[string]outcome.Outcome)
	}
	s.outcomes[id] = outcome.Of(err)
}

func (s *Shards) violate(format string, args ...any) {
	s.violations = append(s.violations, fmt.Errorf(format, args...))
}

// Check returns the first violations, nil if there are none. Call it when all calls have ended.
func (s *Shards) Check() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	found := slices.Clone(s.violations)
	for index, writes := range s.writes {
		slices.SortFunc(writes, func(a, b shardWrite) int { return cmp.Compare(a.revision, b.revision) })
		if !slices.IsSortedFunc(writes, func(a, b shardWrite) int { return cmp.Compare(a.token, b.token) }) {
			found = append(found, fmt.Errorf("the writes of shard %d are not in the order of their tokens: %+v", index, writes))
		}
	}

	for id, result := range s.outcomes {
		runs := s.handled[id]
		if runs > 1 || result == outcome.NotDone && runs > 0 || result == outcome.Done && runs == 0 {
			found = append(found, fmt.Errorf("call %s has the outcome %q and ran %d times", id, result, runs))
		}
	}
	return errors.Join(found[:min(len(found), 10)]...)
}

// Summary counts what was recorded.
func (s *Shards) Summary() string {
	s.mu.Lock()
	defer s.mu.Unlock()

	owners, writes := 0, 0
	for index := range s.owners {
		owners, writes = owners+len(s.owners[index]), writes+len(s.writes[index])
	}
	return fmt.Sprintf("%d owners, %d fenced writes, %d of %d calls handled", owners, writes, len(s.handled), len(s.outcomes))
}
