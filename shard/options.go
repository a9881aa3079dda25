package shard

import (
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/transport"
)

const (
	// MaxCount is the highest number of shards in a set.
	MaxCount = 16384
	// MaxWeight is the highest [Weight].
	MaxWeight = 1000

	maxNameBytes        = 128
	defaultDrainTimeout = 10 * time.Second
	maxDrainTimeout     = 24 * time.Hour
)

// Option is an option of kith's Node.Shards. Options concern [Set.Run] on this node only.
type Option func(*Set)

// Weight sets the share of this worker, from 1 to [MaxWeight]; the default is 1. A worker gets
// count × weight / sum of all weights shards, rounded up or down.
func Weight(n int) Option {
	return func(s *Set) {
		s.weight = n
		if n < 1 || n > MaxWeight {
			s.invalid = fmt.Errorf("%w: a weight of %d; want 1 to %d", ErrInvalid, n, MaxWeight)
		}
	}
}

// DrainTimeout limits how long a shard drains, up to 24 hours. The contexts of its running calls end
// after half of d, and its own context ends after d, both with [ErrDrainTimeout]. The default is 10
// seconds, or twice kith's Config.DrainTimeout if that is more.
func DrainTimeout(d time.Duration) Option {
	return func(s *Set) {
		s.drainTimeout = d
		if d <= 0 || d > maxDrainTimeout {
			s.invalid = fmt.Errorf("%w: a drain timeout of %v; want more than 0 and at most %v", ErrInvalid, d, maxDrainTimeout)
		}
	}
}

// LoadTimeout limits how long a shard loads, up to 24 hours: the time until its function calls
// [Shard.Handle] or [Shard.Draining]. A shard that takes longer is reported, and no longer holds up
// other moves. If another worker is likely to load it faster, the shard's context ends with
// [ErrLoadTimeout], and it moves there.
//
// By default a load is reported after 20 seconds. It is canceled after ten minutes at the earliest,
// and only if a running worker has loaded the same shard ten times as fast.
//
// While a program keeps all processors of a node busy, a load gets extra time: 30 times the node's
// scheduling delay.
func LoadTimeout(d time.Duration) Option {
	return func(s *Set) {
		s.loadTimeout = d
		if d <= 0 || d > maxDrainTimeout {
			s.invalid = fmt.Errorf("%w: a load timeout of %v; want more than 0 and at most %v", ErrInvalid, d, maxDrainTimeout)
		}
	}
}

// MaxLoads limits how many shards this worker loads at a time, to protect the system that they load
// from, such as a database. The other shards wait, and so do their calls. The function must call
// [Shard.Handle] or [Shard.Draining]. A shard starts beyond the limit if a loading shard calls it
// and passes its own context to that call.
//
// By default there is no limit until three shards have failed to load on this node within ten
// minutes. The limit is then 16, plus two for each load in a row that has taken at most 250 ms.
// Loads that are reported as slow do not count towards this default limit. Functions that call
// neither method are limited only while they fail.
//
// In [Each], MaxLoads paces the starts of the function: at most n calls begin within 20 ms. It never
// limits how many calls run.
func MaxLoads(n int) Option {
	return func(s *Set) {
		s.maxLoads = n
		if n < 1 {
			s.invalid = fmt.Errorf("%w: %d loads at a time; want at least 1", ErrInvalid, n)
		}
	}
}

// MaxShards limits how many shards this worker has at a time, even when other workers fail. The
// other workers divide the rest. Shards for which no worker has room stay without an owner, and are
// reported. By default there is no limit.
func MaxShards(n int) Option {
	return func(s *Set) {
		s.maxShards = n
		if n < 1 {
			s.invalid = fmt.Errorf("%w: at most %d shards for a worker; want at least 1", ErrInvalid, n)
		}
	}
}

// MinWorkers keeps a set from starting until it has n workers, so that the first worker does not get
// all shards. A set that runs continues with fewer workers. After a crash of all workers, the set
// waits only for as many workers as it had, and workers that have only lost their sessions wait five
// seconds at most. If the workers pass different values of n, the highest applies. Workers on
// drained nodes count, so that a drain cannot keep the set down. The default is 1.
func MinWorkers(n int) Option {
	return func(s *Set) {
		s.minWorkers = n
		if n < 1 {
			s.invalid = fmt.Errorf("%w: at least %d workers; want 1 or more", ErrInvalid, n)
		}
	}
}

// MaxMoves limits how many shards this worker hands over at a time. A move lasts until the new
// owner has called [Shard.Handle] or [Shard.Draining]. The default is count / workers / 16, and at
// least 1. A worker that stops drains all its shards at once.
func MaxMoves(n int) Option {
	return func(s *Set) {
		s.maxMoves = n
		if n < 1 {
			s.invalid = fmt.Errorf("%w: %d moves at a time; want at least 1", ErrInvalid, n)
		}
	}
}

// HandlerOptions applies options such as transport.Concurrency to the calls of all shards of the
// set on this node together. If the node has several workers of the set, the options of the first
// worker apply.
func HandlerOptions(options ...transport.HandleOption) Option {
	return func(s *Set) {
		s.handlerOptions = slices.Clone(options)
		if slices.ContainsFunc(options, func(o transport.HandleOption) bool { return o == nil }) {
			s.invalid = fmt.Errorf("%w: a handler option is nil", ErrInvalid)
		}
	}
}
