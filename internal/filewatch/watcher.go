package filewatch

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
)

const (
	defaultPoll = 2 * time.Second

	// writePause is the time between a write in place and the look at the file. Most writers have
	// finished by then, and the others cause one look for many writes.
	writePause = 20 * time.Millisecond

	// maxArmRounds limits the attempts to watch paths that change meanwhile.
	maxArmRounds = 4
)

// Config says what to watch.
type Config struct {
	// Paths need not exist, and may go through symbolic links.
	Paths []string

	// Subdirs, if not nil, makes Paths directories. Their entries are watched, and the entries of
	// the subdirectories whose names it accepts. Writes to those entries are ignored.
	Subdirs func(name string) bool

	// Poll is the longest time between two looks. 0 means 2 s.
	Poll time.Duration

	// FastPoll replaces Poll, if it is shorter, while there are no notifications. 0 means Poll.
	FastPoll time.Duration

	// NoEvents disables notifications.
	NoEvents bool
}

// Watcher says when to look at files. It is not safe for concurrent use.
type Watcher struct {
	cfg          Config
	pool         *pool
	subscription subscription

	notifier *notifier         // nil while there is none
	watches  map[string]*watch // by path
	armedAt  time.Time
	complete bool // all directories are watched

	lookedAt time.Time // when Wait last returned true
	notified bool      // a notification was the reason
	origin   origin    // of the content at that time
}

// New returns a Watcher that notices all changes from now on. The caller looks at the files, calls
// [Watcher.Wait] before each further look, and [Watcher.Close] at the end.
func New(cfg Config) *Watcher { return shared.newWatcher(cfg) }

func (p *pool) newWatcher(cfg Config) *Watcher {
	cfg.Poll = cmp.Or(cfg.Poll, defaultPoll)
	cfg.FastPoll = min(cmp.Or(cfg.FastPoll, cfg.Poll), cfg.Poll)
	cfg.NoEvents = cfg.NoEvents || p.usesKqueue() || wakeup.InVirtualTime()

	w := &Watcher{cfg: cfg, pool: p, lookedAt: time.Now()}
	w.subscription.wake = make(chan struct{}, 1)
	w.arm()
	return w
}

// Wait blocks until the files may have changed or a poll is due, and returns true. It returns false
// if limit passes or ctx ends first.
func (w *Watcher) Wait(ctx context.Context, limit time.Duration) bool {
	interval := w.cfg.FastPoll
	if w.complete {
		interval = w.cfg.Poll
	}
	untilPoll := interval - time.Since(w.lookedAt)
	timer := time.NewTimer(min(limit, untilPoll))
	defer timer.Stop()

	w.notified, w.origin = false, unknown
	select {
	case <-ctx.Done():
		return false
	case <-w.subscription.wake:
		w.notified = true
	case <-timer.C:
		if limit < untilPoll {
			return false
		}
	}

	if w.subscription.peek() == written && !wakeup.Sleep(ctx, writePause) {
		return false
	}
	w.origin = w.subscription.take()
	if w.notified || time.Since(w.armedAt) >= w.cfg.Poll {
		w.rearm()
	}
	w.lookedAt = time.Now()
	return true
}

// rearm updates the watches, and forgets an origin that writes may have overtaken unnoticed.
func (w *Watcher) rearm() {
	before, wasComplete := w.watches, w.complete
	w.arm()

	gap := !wasComplete || !w.complete
	for path, now := range w.watches {
		// A rename may lead to other directories, which were complete before it.
		if now.info.IsDir() && before[path] != now && (before[path] != nil || w.origin != renamed) {
			gap = true
		}
	}
	if gap && w.origin != written {
		w.origin = unknown
	}
}

// arm watches what the paths lead through now. What fails is left to polling.
func (w *Watcher) arm() {
	w.armedAt = time.Now()
	if w.notifier == nil && !w.cfg.NoEvents {
		w.notifier = w.pool.acquire()
	}
	if w.notifier == nil {
		return
	}

	// A change between resolving the paths and watching them sends no notification.
	wanted := newInterest(w.cfg)
	for range maxArmRounds {
		w.watchOnly(wanted)

		now := newInterest(w.cfg)
		if maps.Equal(now.entries, wanted.entries) && maps.Equal(now.dirs, wanted.dirs) {
			return
		}
		wanted = now
	}
	w.complete = false
}

// watchOnly replaces all watches.
func (w *Watcher) watchOnly(wanted interest) {
	w.notifier.subscribe(&w.subscription, wanted)

	watches := make(map[string]*watch)
	add := func(path string) bool {
		added := w.notifier.watch(path)
		if added != nil {
			watches[path] = added
		}
		return added != nil
	}

	w.complete = len(wanted.dirs) > 0
	for dir := range wanted.dirs {
		w.complete = add(dir) && w.complete
	}
	for file := range wanted.files {
		if w.cfg.Subdirs == nil {
			add(file)
		}
	}

	w.unwatchAll()
	w.watches = watches
}

func (w *Watcher) unwatchAll() {
	for _, old := range w.watches {
		w.notifier.unwatch(old)
	}
	w.watches = nil
}

// Close releases the watches. It blocks until no goroutine runs for this Watcher.
func (w *Watcher) Close() {
	if w.notifier == nil {
		return
	}

	w.notifier.unsubscribe(&w.subscription)
	w.unwatchAll()
	w.notifier = nil
	w.pool.release()
}
