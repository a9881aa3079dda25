package consensus

import (
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
)

// HaltError means that a node takes no part in consensus although its state is intact. It keeps
// that state, and does not return as a new member: an operator has to act. Callers treat it as
// outcome.ErrStateLost, which it matches.
type HaltError struct {
	Err error // the cause and the remedy
}

// Error implements error.
func (e *HaltError) Error() string { return "kith: this node has halted: " + e.Err.Error() }

// Unwrap returns the cause and outcome.ErrStateLost.
func (e *HaltError) Unwrap() []error { return []error{e.Err, outcome.ErrStateLost} }

// haltIfNewer returns a *HaltError if err is about data of a newer release (S9), and else err.
func haltIfNewer(err error) error {
	if !errors.Is(err, state.ErrNewer) {
		return err
	}
	return &HaltError{fmt.Errorf("the cluster uses a feature of a newer release (%w): install the release that the other nodes run; the state is intact",
		err)}
}

// failAfter takes the member out of Raft at once, and stops the replica after mark has recorded the
// cause on disk. The cause is recorded first because a program may exit when it sees the error.
// raftMu is held.
func (m *member) failAfter(mark func(), err error) {
	if m.halting {
		return
	}

	m.halting = true
	m.wg.Go(func() {
		mark()
		m.fail(err)
	})
}

// takesPart reports whether the member still takes part in Raft. raftMu is held.
func (m *member) takesPart() bool { return !m.halting && m.ctx.Err() == nil }
