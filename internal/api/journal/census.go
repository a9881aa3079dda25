package journal

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// census counts the data of many states by path, as in "state.Sold[]". A correct split may add up
// numbers and merge maps, so it ignores values, and counts each key of a map once.
type census map[string]*tally

type tally struct {
	keys     map[string]bool
	elements int
}

func (c census) add(path string, v reflect.Value) {
	if !v.IsValid() || v.IsZero() {
		return
	}
	if isLeaf(v) {
		c.at(path)
	}

	for s := range steps(v) {
		next := "[]"
		switch {
		case s.isHidden():
			continue
		case v.Kind() == reflect.Map:
			c.at(path).keys[fmt.Sprint(s.key)] = true
		case v.Kind() == reflect.Slice:
			c.at(path).elements++
		case v.Kind() != reflect.Array:
			next = s.String()
		}
		c.add(path+next, s.in(v))
	}
}

func (c census) at(path string) *tally {
	if c[path] == nil {
		c[path] = &tally{keys: make(map[string]bool)}
	}
	return c[path]
}

func (t *tally) entries() int { return len(t.keys) + t.elements }

// minCallerKeys is how many keys of requests a split must miss to look wrong. A few may be deletions.
const minCallerKeys = 3

// audit finds what a split seems to lose. It only guesses: a split may drop data on purpose.
type audit struct {
	before, after census

	misplaced  string          // describes the first key that does not select the shard that had it
	splitKeys  map[uint64]bool // hashes
	callerKeys map[uint64]bool // those of the recent requests
}

func newAudit() *audit {
	return &audit{before: census{}, after: census{}, splitKeys: make(map[uint64]bool), callerKeys: make(map[uint64]bool)}
}

// addState adds a state to a census, unless it has no JSON. It may have a cycle then.
func addState[State any](c census, state *State) {
	if sizeOf(state) > 0 {
		c.add("state", reflect.ValueOf(state))
	}
}

// addKey notes a key by which split has divided one of the old shards.
func (a *audit) addKey(key string, hash uint64, index, old int) {
	if of := int(hash % uint64(old)); of != index && a.misplaced == "" {
		a.misplaced = fmt.Sprintf("split has used the key %.40q for data of shard %d, but calls with that key went to shard %d", key, index, of)
	}
	a.splitKeys[hash] = true
}

// verdict describes the first loss, "" if there is none.
func (a *audit) verdict(old int) string {
	for _, path := range slices.Sorted(maps.Keys(a.before)) {
		switch before, after := a.before[path], a.after[path]; {
		case after == nil:
			return path + " had data, and is empty in all new shards"
		case after.entries() < before.entries():
			return fmt.Sprintf("%s had %d entries, and has %d", path, before.entries(), after.entries())
		}
	}

	// Every key selects a single shard, so only the requests show which keys the callers use.
	used := slices.ContainsFunc(slices.Collect(maps.Keys(a.callerKeys)), func(hash uint64) bool { return a.splitKeys[hash] })
	if old == 1 && len(a.splitKeys) > 0 && len(a.callerKeys) >= minCallerKeys && !used {
		return "split has used none of the keys of the recent calls"
	}
	return a.misplaced
}
