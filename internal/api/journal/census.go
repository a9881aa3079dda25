package journal

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/outcome"
)

// census counts the data of many states by path, as in "state.Sold[]". A correct split may add up
// numbers and merge maps, so census ignores values, and counts each key of a map once.
type census map[string]*tally

type tally struct {
	keys     map[string]bool
	elements int
}

func (c census) add(path string, v reflect.Value) {
	if !v.IsValid() || v.IsZero() {
		return
	}

	switch kind := v.Kind(); {
	case lossless.EncodesItself(v.Type()), kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		c.at(path)
	case kind == reflect.Pointer:
		c.add(path, v.Elem())
	case kind == reflect.Struct:
		for field, part := range v.Fields() {
			if !lossless.IsHidden(field) {
				c.add(path+"."+field.Name, part)
			}
		}
	case kind == reflect.Map:
		for key, element := range v.Seq2() {
			c.at(path).keys[fmt.Sprint(key)] = true
			c.add(path+"[]", element)
		}
	case kind == reflect.Slice, kind == reflect.Array:
		for _, element := range v.Seq2() {
			if kind == reflect.Slice {
				c.at(path).elements++
			}
			c.add(path+"[]", element)
		}
	default:
		c.at(path)
	}
}

func (c census) at(path string) *tally {
	if c[path] == nil {
		c[path] = &tally{keys: make(map[string]bool)}
	}
	return c[path]
}

func (t *tally) entries() int { return len(t.keys) + t.elements }

// hasData reports whether there is data at a path, or below it.
func (c census) hasData(path string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(c)), func(other string) bool { return isWithin(other, path) })
}

// isWithin reports whether path is outer, or leads through it.
func isWithin(path, outer string) bool {
	return path == outer || strings.HasPrefix(path, outer+".") || strings.HasPrefix(path, outer+"[")
}

// minCallerKeys is the number of distinct keys that recent requests must have before the audit
// reports a split that uses none of them. A split may miss a few keys because those requests were
// deletions.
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

// addState adds a state to a census, unless the state cannot be encoded. Such a state may contain a
// cycle.
func addState[State any](c census, state *State) {
	if sizeOf(state) > 0 {
		c.add("state", reflect.ValueOf(state))
	}
}

// addKey records a key that split used for data of the old shard with this index.
func (a *audit) addKey(key string, hash uint64, index, old int) {
	if of := int(hash % uint64(old)); of != index && a.misplaced == "" {
		a.misplaced = fmt.Sprintf("split has used the key %.40q for data of shard %d, but calls with that key went to shard %d", key, index, of)
	}
	a.splitKeys[hash] = true
}

// loss is data that a split seems to lose.
type loss struct {
	name string // a path of the census, or wrongKeys
	text string
}

// wrongKeys is the name of the loss in which split puts data into a shard that the callers' keys do
// not select.
const wrongKeys = "keys"

// losses returns all losses of a split from old shards. If a part of the state is now empty, the
// parts inside it are not reported separately.
func (a *audit) losses(old int) (all []loss) {
	var empty []string
	for _, path := range slices.Sorted(maps.Keys(a.before)) {
		switch before, after := a.before[path], a.after[path]; {
		case slices.ContainsFunc(empty, func(outer string) bool { return isWithin(path, outer) }):
		case after == nil:
			all, empty = append(all, loss{path, path + " had data, and is empty in all new shards"}), append(empty, path)
		case after.entries() < before.entries():
			all = append(all, loss{path, fmt.Sprintf("%s had %d entries, and has %d", path, before.entries(), after.entries())})
		}
	}

	// With one old shard, every key selects that shard, so only the requests show which keys the
	// callers use.
	used := slices.ContainsFunc(slices.Collect(maps.Keys(a.callerKeys)), func(hash uint64) bool { return a.splitKeys[hash] })
	switch {
	case old == 1 && len(a.splitKeys) > 0 && len(a.callerKeys) >= minCallerKeys && !used:
		all = append(all, loss{wrongKeys, "split has used none of the keys of the recent calls"})
	case a.misplaced != "":
		all = append(all, loss{wrongKeys, a.misplaced})
	}
	return all
}

// check returns an error unless all losses are allowed. A name also allows the losses below it, but only
// if split has dropped that part whole. So removing some entries does not hide a forgotten field.
func (a *audit) check(losses []loss, allowed []string) error {
	var names, texts []string
	for _, l := range losses {
		allows := func(name string) bool { return name == l.name || isWithin(l.name, name) && !a.after.hasData(name) }
		if !slices.ContainsFunc(allowed, allows) {
			names, texts = append(names, strconv.Quote(l.name)), append(texts, l.text)
		}
	}
	if len(names) == 0 {
		return nil
	}

	return &outcome.Error{
		Err:  fmt.Errorf("%w: split loses data: %s", outcome.ErrInvalid, strings.Join(texts, "; ")),
		Hint: "correct split or, if that is intended, add the option shard.AllowLoss(" + strings.Join(names, ", ") + ")",
	}
}
