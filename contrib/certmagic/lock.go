package kithcertmagic

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/lock"
)

// hold is one goroutine's use of a lock, from the beginning of Lock until Unlock. Writes do not say
// which goroutine makes them, so the other goroutines of this process wait for Unlock even if the
// lock is lost meanwhile.
type hold struct {
	ended chan struct{}
	held  *lock.Held // nil until it is acquired; guarded by Storage.mu
}

// Lock waits for a lock of the cluster, until ctx or the node ends. Goroutines of one process
// exclude each other like replicas. The lock does not end with ctx.
//
// The lock passes on if this replica crashes or is cut off, or if an operator revokes it. From then
// until Unlock, Store and Delete fail with [ErrLockLost] for the files that the lock guards. The
// lock for ordering a certificate guards the files of its domain, and any other lock all files.
func (s *Storage) Lock(ctx context.Context, name string) error {
	for {
		h, own := s.begin(name)
		if own {
			held, err := s.acquire(ctx, name)
			return s.finish(name, h, held, err)
		}

		select {
		case <-h.ended:
		case <-ctx.Done():
			return fmt.Errorf("lock %q: held by this process: %w", s.prefix+name, context.Cause(ctx))
		case <-s.node.Context().Done():
			return fmt.Errorf("lock %q: %w", s.prefix+name, kith.ErrClosed)
		}
	}
}

// TryLock is Lock without waiting for another holder. It reports whether it has acquired the lock.
func (s *Storage) TryLock(ctx context.Context, name string) (bool, error) {
	h, own := s.begin(name)
	if !own {
		return false, nil
	}

	held, err := s.node.Lock(s.prefix + name).TryAcquire(ctx)
	if err = s.finish(name, h, held, err); errors.Is(err, lock.ErrHeld) {
		return false, nil
	}
	return err == nil, err
}

// RenewLockLease waits for the lock again if it was lost, as Lock does. certmagic calls it before each
// attempt of an order in the background, and then checks whether another replica has done the work.
// The duration is not used: a lock lasts as long as the node's session.
func (s *Storage) RenewLockLease(ctx context.Context, name string, _ time.Duration) error {
	h, held := s.find(name)
	if held == nil {
		return fmt.Errorf("renew lock %q: %w", s.prefix+name, errNotLocked)
	}
	if held.Context().Err() == nil {
		return nil
	}

	again, err := s.acquire(ctx, name)
	if err != nil {
		return err
	}
	if !s.keep(name, h, again) {
		return errors.Join(fmt.Errorf("renew lock %q: %w", s.prefix+name, errNotLocked), again.Release(ctx))
	}
	return nil
}

// Unlock releases a lock. It is not an error if the lock was lost. If ctx ends first, it fails, and
// releasing continues in the background.
func (s *Storage) Unlock(ctx context.Context, name string) error {
	held := s.take(name)
	if held == nil {
		return fmt.Errorf("unlock %q: %w", s.prefix+name, errNotLocked)
	}
	if held.Context().Err() != nil {
		return nil // see keep
	}

	if err := held.Release(ctx); kith.OutcomeOf(err) == kith.Unknown {
		return err
	}
	return nil
}

var errNotLocked = errors.New("this storage has not locked it")

// acquire waits for the lock of the cluster, also across sessions: certmagic does not retry.
func (s *Storage) acquire(ctx context.Context, name string) (*lock.Held, error) {
	for {
		held, err := s.node.Lock(s.prefix + name).Acquire(ctx)
		if !errors.Is(err, kith.ErrSessionEnded) || ctx.Err() != nil {
			return held, err
		}
	}
}

// begin returns the hold of a lock, and whether it is a new one that belongs to the caller.
func (s *Storage) begin(name string) (h *hold, own bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if h := s.holds[name]; h != nil {
		return h, false
	}
	h = &hold{ended: make(chan struct{})}
	s.holds[name] = h
	return h, true
}

// finish records the result of the first attempt of a hold to acquire its lock, and returns err.
func (s *Storage) finish(name string, h *hold, held *lock.Held, err error) error {
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.endLocked(name)
		return err
	}

	s.keep(name, h, held)
	return nil
}

// keep gives a hold its lock, and reports false if the hold has ended.
func (s *Storage) keep(name string, h *hold, held *lock.Held) bool {
	// certmagic can keep a lock for days, between failed orders. Release a revoked lock at once,
	// which is safe because writes are fenced. Release ends with the node at the latest.
	context.AfterFunc(held.Context(), func() { _ = held.Release(context.Background()) })

	s.mu.Lock()
	defer s.mu.Unlock()

	h.held = held
	return s.holds[name] == h
}

// find returns the hold of a lock and what it has acquired, or nil.
func (s *Storage) find(name string) (*hold, *lock.Held) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if h := s.holds[name]; h != nil {
		return h, h.held
	}
	return nil, nil
}

// take ends the hold of a lock and returns what it has acquired. If that is nil, it changes nothing.
func (s *Storage) take(name string) *lock.Held {
	s.mu.Lock()
	defer s.mu.Unlock()

	h := s.holds[name]
	if h == nil || h.held == nil {
		return nil
	}
	s.endLocked(name)
	return h.held
}

// endLocked lets the next goroutine of this process begin.
func (s *Storage) endLocked(name string) {
	close(s.holds[name].ended)
	delete(s.holds, name)
}
