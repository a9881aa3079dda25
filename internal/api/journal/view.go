package journal

import (
	"context"
	"sync/atomic"

	"github.com/kith-go/kith/internal/base/lossless"
)

// view is a copy of the stored state, for readers that arrive while a write is in flight. The writer
// only publishes the JSON that it has stored. The first reader that needs a later version updates the
// copy, by decoding the entries that differ. So a journal has no copy until a read meets a write.
//
// It is safe for any number of readers and one writer.
type view[State any] struct {
	stored   atomic.Pointer[version] // nil while there is none that a copy can show
	shown    atomic.Int64            // the number of the copy's version
	updating chan struct{}           // has an element while a reader updates the copy

	// An update changes these only while the gate is closed.
	gate   gate
	state  *State // nil if the last update has failed
	mirror *lossless.Mirror[State]
	text   []byte // of mirror
}

// version is the JSON of a stored state.
type version struct {
	number int64 // from 1
	text   []byte
	loaded bool // another release or an import may have written it, in any form
}

// newView returns nil for a type of state that cannot be copied.
func newView[State any]() *view[State] {
	if !lossless.CanMirror[State]() {
		return nil
	}
	return &view[State]{updating: make(chan struct{}, 1), mirror: new(lossless.Mirror[State])}
}

// publish makes later reads see text, which must not change anymore. It does not block. v may be nil.
func (v *view[State]) publish(text []byte, loaded bool) {
	if v == nil {
		return
	}

	next := &version{number: 1, text: text, loaded: loaded}
	if last := v.stored.Load(); last != nil {
		next.number += last.number
	}
	v.stored.Store(next)
}

// read calls fn with the version that is stored now, or a later one. It may wait for other readers,
// and never for the writer. It returns false, without calling fn, if there is no copy or ctx ends
// first. v may be nil.
func (v *view[State]) read(ctx context.Context, fn func(*State)) bool {
	if v == nil {
		return false
	}

	wanted := v.stored.Load()
	if wanted == nil || !v.catchUp(ctx, wanted.number) || !v.gate.enter(ctx) {
		return false
	}
	defer v.gate.leave()

	if v.state != nil {
		fn(v.state)
	}
	return v.state != nil
}

// catchUp blocks until the copy has at least the version with this number. It returns false if ctx
// ends first.
func (v *view[State]) catchUp(ctx context.Context, number int64) bool {
	if v.shown.Load() >= number {
		return true
	}

	select {
	case v.updating <- struct{}{}:
		defer func() { <-v.updating }()
	case <-ctx.Done():
		return false
	}
	if v.shown.Load() >= number {
		return true
	}

	latest := v.stored.Load()
	matches := findMatches(v.text, latest.text)
	if !v.gate.close(ctx) {
		return false
	}
	defer v.gate.open()

	if protect(func() error { return v.update(latest, matches) }) != nil { // then readers wait for the writer
		v.state, v.mirror, v.text = nil, new(lossless.Mirror[State]), nil
	}
	v.shown.Store(latest.number)
	return true
}

func (v *view[State]) update(to *version, matches []match) (err error) {
	if to.loaded {
		v.state, err = decodeState[State](to.text)
		return err
	}

	shared := make([]lossless.Match, len(matches))
	for i, m := range matches {
		shared[i] = lossless.Match{Old: m.old, Next: m.next, Length: m.length}
	}

	err = v.mirror.Update(to.text, shared)
	v.state, v.text = &v.mirror.Value, to.text
	makeMap(v.state)
	return err
}
