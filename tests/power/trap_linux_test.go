package power

import (
	"path"
	"slices"
	"sync"
)

// moment is a list of patterns for base names. It has come when a machine has synced a file for each
// of them in turn, and is about to sync the last. Other syncs may lie between. An empty one never comes.
type moment []string

// nthSync returns the moment of a machine's nth sync, counted from 1.
func nthSync(n int) moment { return slices.Repeat(moment{"*"}, n) }

// trap holds the sync at a moment. The zero value performs all syncs. It is safe for concurrent use.
type trap struct {
	mu      sync.Mutex // guards the fields below
	ahead   moment
	others  action
	matched []string
}

// set makes the trap wait for a moment, and apply others to all other syncs.
func (t *trap) set(at moment, others action) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ahead, t.others, t.matched = at, others, nil
}

func (t *trap) decide(file string) action {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ahead) == 0 {
		return t.others
	}

	if ok, _ := path.Match(t.ahead[0], path.Base(file)); ok { // the patterns are valid
		t.ahead, t.matched = t.ahead[1:], append(t.matched, file)
	}
	if len(t.ahead) == 0 {
		return hold
	}
	return t.others
}

// caught returns the files that have matched the moment, or nil if it has not come.
func (t *trap) caught() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ahead) > 0 {
		return nil
	}
	return t.matched
}
