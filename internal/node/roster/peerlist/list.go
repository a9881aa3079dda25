// Package peerlist holds the current peers list, and finds the source that it comes from: a peers
// file or a server, if there is a source.
package peerlist

import (
	"context"
	"iter"
	"reflect"
	"sync"
	"time"

	"github.com/kith-go/kith/peers"
)

// List is the current peers list. Its methods are safe for concurrent use.
type List struct {
	mu      sync.Mutex // guards the fields below
	list    *peers.Peers
	state   State
	version int           // grows with each change
	changed chan struct{} // closed and replaced by each change
	closed  error
}

// State describes how the current list came about.
type State struct {
	Loaded  time.Time // when it took effect
	Pending string    // what takes effect only when this node restarts, "" if nothing does
	Err     error     // why newer content of the source was not applied
}

// New returns an empty list.
func New() *List { return &List{list: &peers.Peers{}, changed: make(chan struct{})} }

// Get returns a copy of the list.
func (l *List) Get() *peers.Peers {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.list.Clone()
}

// State returns how the list came about.
func (l *List) State() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// Set replaces the list with a copy of the given one, and returns the difference and whether pending changed.
func (l *List) Set(list *peers.Peers, pending string) (diff peers.Diff, pendingChanged bool) {
	list = list.Clone()
	l.change(func() {
		diff, pendingChanged = l.list.Diff(list), pending != l.state.Pending
		l.list, l.state.Loaded, l.state.Pending = list, time.Now(), pending
	})
	return diff, pendingChanged
}

// SetError records why the newest content of the source was not applied, nil if it was.
func (l *List) SetError(err error) { l.change(func() { l.state.Err = err }) }

// Close ends all watches with the given error.
func (l *List) Close(err error) { l.change(func() { l.closed = err }) }

func (l *List) change(edit func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	edit()
	l.version++
	close(l.changed)
	l.changed = make(chan struct{})
}

// Watch streams the list and its changes; see kith.Node.WatchPeers.
func (l *List) Watch(ctx context.Context) iter.Seq2[peers.Change, error] {
	return func(yield func(peers.Change, error) bool) {
		var previous *peers.Peers
		var previousErr error
		seen := -1
		for ctx.Err() == nil {
			l.mu.Lock()
			list, err, version, changed, closed := l.list.Clone(), l.state.Err, l.version, l.changed, l.closed
			l.mu.Unlock()
			if closed != nil { // with the last list, for callers that read it before the error
				yield(peers.Change{Path: list.Source(), Previous: previous, Current: list}, closed)
				return
			}
			diff := previous.Diff(list)
			if version != seen && (previous == nil || !diff.Empty() || err != previousErr || !reflect.DeepEqual(previous.Info, list.Info)) {
				if !yield(peers.Change{Path: list.Source(), Previous: previous, Current: list, Diff: diff}, err) {
					return
				}
				previous, previousErr = list.Clone(), err
			}
			seen = version
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}
