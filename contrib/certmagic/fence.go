package kithcertmagic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/caddyserver/certmagic"
	"golang.org/x/net/idna"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

// ErrLockLost means that a write was refused because this replica has lost a lock that guards the
// file. Another replica may have written it since. Nothing was changed.
var ErrLockLost = errors.New("kith: lock lost")

const (
	// orderLockPrefix, followed by a domain, is the name of the lock under which certmagic orders a
	// certificate.
	orderLockPrefix = "issue_cert_"

	// maxGuards limits the conditions of a write. The oldest locks suffice: newer locks belong to
	// the same session or a later session, so they cannot be lost unnoticed before the oldest
	// locks.
	maxGuards = 16
)

// guards reports whether a write to a file depends on the lock with this name, if this replica has
// locked it. certmagic does not say which lock protects which file. An order's lock can be held for
// a long time, so it guards only the files of its domain, and its loss does not stop work on other
// files. Every other lock guards all files.
func guards(lockName, file string) bool {
	domain, isOrder := strings.CutPrefix(lockName, orderLockPrefix)
	if !isOrder {
		return true
	}

	names := []string{certmagic.StorageKeys.Safe(domain)}
	if ascii, err := idna.ToASCII(domain); err == nil {
		names = append(names, certmagic.StorageKeys.Safe(ascii))
	}

	for part := range strings.SplitSeq(file, "/") {
		if slices.Contains(names, part) {
			return true
		}
	}
	stem, isJSON := strings.CutSuffix(path.Base(file), ".json") // a challenge token is in DOMAIN.json
	return isJSON && slices.Contains(names, stem)
}

// guard is a lock that a write depends on.
type guard struct {
	name string
	held *lock.Held
	rank uint64 // the lock's token, or 0 if the lock has ended
}

// guardsOf returns the locks of this replica that guard a file: first the locks that have ended,
// and then the oldest.
func (s *Storage) guardsOf(file string) []guard {
	var all []guard
	s.mu.Lock()
	for name, h := range s.holds {
		if h.held != nil {
			all = append(all, guard{name: name, held: h.held})
		}
	}
	s.mu.Unlock()

	all = slices.DeleteFunc(all, func(g guard) bool { return !guards(g.name, file) })
	for i, g := range all {
		if g.held.Context().Err() == nil {
			all[i].rank = g.held.Token()
		}
	}
	slices.SortFunc(all, func(a, b guard) int { return cmp.Compare(a.rank, b.rank) })
	return all[:min(len(all), maxGuards)]
}

// commit executes the operations on a file or directory if the locks that guard it are still held.
// The cluster decides that, so a replica that was paused cannot write either.
func (s *Storage) commit(ctx context.Context, name string, ops ...kv.Op) error {
	for {
		all := s.guardsOf(clean(name))
		txn := kv.Txn().Then(ops...)
		for _, g := range all {
			txn.If(kv.IfHeld(g.held))
		}

		result, err := s.node.KV().Commit(ctx, txn)
		if err != nil || result.Succeeded {
			return err
		}

		// If the lock was unlocked meanwhile, it belonged to another goroutine, so try again.
		failed := all[result.Failed.Index]
		if _, held := s.find(failed.name); held == failed.held {
			return fmt.Errorf("%w: %q, token %d", ErrLockLost, s.prefix+failed.name, held.Token())
		}
	}
}
