package shard

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// restlessFor is how long a key is reported after its last quick restart.
const restlessFor = 10 * time.Second

// RestlessKey is a key of [Each] that keeps changing right after its call has begun.
//
// Only package kith uses it. Applications call Node.Status.
type RestlessKey struct {
	Set string // the name given to Each
	Key string // without the view's prefix
}

// restlessKeys has the latest restless key of each set. The zero value is ready, and safe for
// concurrent use.
type restlessKeys struct {
	mu    sync.Mutex
	bySet map[string]restlessNote
}

type restlessNote struct {
	key string
	end time.Time
}

// note records a quick restart of a key, and logs it if the set has had no restless key.
func (r *restlessKeys) note(s *Set, key string) {
	r.mu.Lock()
	if r.bySet == nil {
		r.bySet = make(map[string]restlessNote)
	}
	isNew := passed(r.bySet[s.name].end)
	r.bySet[s.name] = restlessNote{key, time.Now().Add(restlessFor)}
	r.mu.Unlock()

	if isNew {
		s.manager.log.Warn("a key keeps changing, so its calls start after a pause", "shards", s.name, "key", key,
			"remedy", "if the function writes its own key, keep its results under another prefix")
	}
}

// RestlessKeys returns one restless key for each set that has any on this node, by the name of the
// set. It does not block. Applications call Node.Status.
func (m *Manager) RestlessKeys() (keys []RestlessKey) {
	r := &m.restless
	r.mu.Lock()
	defer r.mu.Unlock()

	maps.DeleteFunc(r.bySet, func(_ string, n restlessNote) bool { return passed(n.end) })
	for set, n := range r.bySet {
		keys = append(keys, RestlessKey{set, n.key})
	}
	slices.SortFunc(keys, func(a, b RestlessKey) int { return cmp.Compare(a.Set, b.Set) })
	return keys
}
