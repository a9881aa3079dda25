package filewatch

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	defaultPoll = 2 * time.Second

	// writePause is the time between an in-place write and reading the file. Most writers have
	// finished by then, and slower writers cause only one read for many writes.
	writePause = 20 * time.Millisecond

	// If maxNoise notifications about other files arrive between two checks, a Watcher turns
	// notifications off for busyTime, and only polls.
	maxNoise = 1000
	busyTime = 20 * time.Second
)

// Config says what to watch.
type Config struct {
	// Paths need not exist, and may go through symbolic links.
	Paths []string

	// Subdirs, if not nil, means that Paths are directories. The Watcher watches their entries, and
	// also the entries of each subdirectory for which Subdirs returns true. Writes to those entries
	// are ignored.
	Subdirs func(name string) bool

	// Poll is the longest time between two checks. 0 means 2 s.
	Poll time.Duration

	// FastPoll replaces Poll, if it is shorter, while there are no notifications. 0 means Poll.
	FastPoll time.Duration

	// NoEvents disables notifications.
	NoEvents bool

	open func() (*fsnotify.Watcher, error) // nil means fsnotify.NewWatcher
}

// Watcher signals when files may have changed, so that its caller can check them. It is not safe for
// concurrent use.
type Watcher struct {
	cfg Config

	system   *fsnotify.Watcher // nil while there is none
	watching bool              // system watches a directory
	nextArm  time.Time         // polls do not renew the watches before this time

	// The goroutine that receives notifications writes these fields.
	receiving sync.WaitGroup
	wake      chan struct{} // capacity 1
	latest    atomic.Int32  // the origin that Wait has not taken yet
	noise     atomic.Int32  // notifications about other files since the last check

	lookedAt time.Time // when Wait last returned true
	notified bool      // Wait last returned because of a notification
	origin   origin    // how the content had been changed at that time
}

// New returns a Watcher that notices all changes from now on. The caller checks the files, and calls
// [Watcher.Wait] before each further check. It calls [Watcher.Close] at the end.
func New(cfg Config) *Watcher {
	cfg.Poll = cmp.Or(cfg.Poll, defaultPoll)
	cfg.FastPoll = min(cmp.Or(cfg.FastPoll, cfg.Poll), cfg.Poll)
	cfg.NoEvents = cfg.NoEvents || usesKqueue(runtime.GOOS) || wakeup.InVirtualTime()
	if cfg.open == nil {
		cfg.open = fsnotify.NewWatcher
	}

	w := &Watcher{cfg: cfg, wake: make(chan struct{}, 1), lookedAt: time.Now()}
	w.arm()
	return w
}

// usesKqueue reports whether fsnotify would use kqueue, and so open every file of a watched
// directory. Closing such a file drops the program's POSIX locks on it, such as SQLite's.
func usesKqueue(goos string) bool {
	return slices.Contains([]string{"darwin", "ios", "dragonfly", "freebsd", "netbsd", "openbsd"}, goos)
}

// Wait blocks until the files may have changed or a poll is due, and returns true. It returns false
// if limit passes or ctx ends first.
func (w *Watcher) Wait(ctx context.Context, limit time.Duration) bool {
	interval := w.cfg.FastPoll
	if w.watching {
		interval = w.cfg.Poll
	}
	untilPoll := interval - time.Since(w.lookedAt)
	timer := time.NewTimer(min(limit, untilPoll))
	defer timer.Stop()

	w.notified, w.origin = false, unknown
	select {
	case <-ctx.Done():
		return false
	case <-w.wake:
		w.notified = true
	case <-timer.C:
		if limit < untilPoll {
			return false
		}
	}

	if origin(w.latest.Load()) == written && !wakeup.Sleep(ctx, writePause) {
		return false
	}
	w.origin = origin(w.latest.Swap(int32(unknown)))

	switch {
	case w.noise.Load() >= maxNoise:
		w.Close()
		w.nextArm = time.Now().Add(busyTime)
		w.origin = written // further writes go unnoticed
	case w.notified && w.system != nil, !time.Now().Before(w.nextArm):
		w.arm()
	}
	w.noise.Store(0)
	w.lookedAt = time.Now()
	return true
}

// arm renews the watches, which follow inodes and not names. Polling covers the paths that cannot be
// watched.
func (w *Watcher) arm() {
	w.nextArm = time.Now().Add(w.cfg.Poll)
	if w.cfg.NoEvents {
		return
	}
	if w.system == nil {
		system, err := w.cfg.open()
		if err != nil {
			return
		}
		w.system = system
		w.receiving.Go(func() { w.receive(system) })
	}

	w.watching = false
	for _, path := range w.cfg.Paths {
		if w.cfg.Subdirs != nil {
			w.watching = w.addTree(path) || w.watching
			continue
		}

		w.watching = w.system.Add(filepath.Dir(path)) == nil || w.watching
		if CheckRegular(path) == nil {
			_ = w.system.Add(path) // a write through a link or bind mount notifies another directory
		}
	}
}

// addTree watches dir and the chosen subdirectories, and reports whether all are watched.
func (w *Watcher) addTree(dir string) bool {
	all := w.system.Add(dir) == nil
	entries, _ := os.ReadDir(dir) // the caller gets the same error when it reads dir
	for _, e := range entries {
		if e.IsDir() && w.cfg.Subdirs(e.Name()) {
			all = w.system.Add(filepath.Join(dir, e.Name())) == nil && all
		}
	}
	return all
}

// Close releases the watches. It blocks until no goroutine runs for this Watcher.
func (w *Watcher) Close() {
	if w.system != nil {
		_ = w.system.Close() // nothing was written
		w.receiving.Wait()
		w.system, w.watching = nil, false
	}
}
