package filewatch

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"
)

const (
	// A directory is busy after maxNoise notifications within a second that concern no Watcher.
	// It is polled for busyTime then.
	maxNoise = 500
	busyTime = 10 * time.Second
)

// shared is the pool of the process. Linux limits inotify instances per user, often to 128.
var shared = pool{goos: runtime.GOOS, open: fsnotify.NewWatcher}

// pool holds one notifier for as long as it has users.
type pool struct {
	goos string
	open func() (*fsnotify.Watcher, error)

	mu       sync.Mutex // guards the fields below
	notifier *notifier
	users    int
}

// usesKqueue reports whether fsnotify would use kqueue, and so open every file of a watched
// directory. Closing one drops the program's POSIX locks on it, such as those of SQLite.
func (p *pool) usesKqueue() bool {
	return slices.Contains([]string{"darwin", "ios", "dragonfly", "freebsd", "netbsd", "openbsd"}, p.goos)
}

// acquire returns the notifier, or nil if the system refuses one. Call release for each notifier.
func (p *pool) acquire() *notifier {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.users == 0 {
		system, err := p.open()
		if err != nil {
			return nil
		}
		p.notifier = newNotifier(system)
	}
	p.users++
	return p.notifier
}

// release ends a use of the notifier. The last user closes it, and waits for its goroutines.
func (p *pool) release() {
	p.mu.Lock()
	p.users--
	n, last := p.notifier, p.users == 0
	p.mu.Unlock()

	if last {
		_ = n.system.Close() // nothing was written
		n.running.Wait()
	}
}

// notifier passes the notifications of the system on to subscriptions.
type notifier struct {
	system  *fsnotify.Watcher
	running sync.WaitGroup

	// watchesMu keeps watches in step with system. The goroutines never take it, because fsnotify
	// waits for them while it holds a lock that its methods need.
	watchesMu sync.Mutex
	watches   map[string]*watch // by path

	mu            sync.Mutex // guards the fields below
	subscriptions map[*subscription]interest
	noise         map[string]int // by directory, since noiseSince
	noiseSince    time.Time
	busyUntil     map[string]time.Time // by directory
}

// watch is the system's watch of a file or directory. A new inode at the path gets a new one.
type watch struct {
	path  string
	info  fs.FileInfo
	users int
}

func newNotifier(system *fsnotify.Watcher) *notifier {
	n := &notifier{
		system:        system,
		watches:       make(map[string]*watch),
		subscriptions: make(map[*subscription]interest),
		noise:         make(map[string]int),
		busyUntil:     make(map[string]time.Time),
	}

	n.running.Go(func() {
		for event := range system.Events {
			n.dispatch(event)
		}
	})
	n.running.Go(func() {
		for range system.Errors { // such as an overflow
			n.reportLoss()
		}
	})
	return n
}

// subscribe replaces the interest of s.
func (n *notifier) subscribe(s *subscription, i interest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.subscriptions[s] = i
}

func (n *notifier) unsubscribe(s *subscription) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.subscriptions, s)
}

func (n *notifier) dispatch(event fsnotify.Event) {
	event.Name = filepath.Clean(event.Name) // entries of the root begin with two slashes
	dir := filepath.Dir(event.Name)

	n.mu.Lock()
	defer n.mu.Unlock()

	wanted := false
	for s, interest := range n.subscriptions {
		if how, ok := interest.classify(event, dir); ok {
			s.notify(how)
			wanted = true
		}
	}
	if !wanted {
		n.countNoiseLocked(dir)
	}
}

// countNoiseLocked counts an unwanted notification. If that makes the directory busy, it wakes its
// Watchers, which then release their watch.
func (n *notifier) countNoiseLocked(dir string) {
	now := time.Now()
	if now.Sub(n.noiseSince) > time.Second {
		n.noiseSince = now
		clear(n.noise)
		maps.DeleteFunc(n.busyUntil, func(_ string, until time.Time) bool { return now.After(until) })
	}

	if n.noise[dir]++; n.noise[dir] != maxNoise {
		return
	}
	n.busyUntil[dir] = now.Add(busyTime)
	for s, interest := range n.subscriptions {
		if interest.dirs[dir] {
			s.notify(unknown)
		}
	}
}

func (n *notifier) isBusy(dir string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Now().Before(n.busyUntil[dir])
}

// reportLoss assumes the worst of notifications that were lost.
func (n *notifier) reportLoss() {
	n.mu.Lock()
	defer n.mu.Unlock()

	for s := range n.subscriptions {
		s.notify(written)
	}
}

// watch returns a watch of the present inode at path, or nil if there can be none. Call unwatch
// for each watch.
func (n *notifier) watch(path string) *watch {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() && !info.Mode().IsRegular() || n.isBusy(path) {
		return nil
	}

	n.watchesMu.Lock()
	defer n.watchesMu.Unlock()

	// The system ends a watch when its file is removed or renamed, and reuses inode numbers.
	w := n.watches[path]
	if w == nil || !os.SameFile(w.info, info) || !n.isWatched(path) {
		n.removeLocked(path)

		// Add succeeds without effect if the inode is watched under another path.
		if n.system.Add(path) != nil || !n.isWatched(path) {
			return nil
		}
		w = &watch{path: path, info: info}
		n.watches[path] = w
	}
	w.users++
	return w
}

func (n *notifier) isWatched(path string) bool { return slices.Contains(n.system.WatchList(), path) }

func (n *notifier) unwatch(w *watch) {
	n.watchesMu.Lock()
	defer n.watchesMu.Unlock()

	if w.users--; w.users == 0 && n.watches[w.path] == w {
		n.removeLocked(w.path)
	}
}

func (n *notifier) removeLocked(path string) {
	delete(n.watches, path)
	_ = n.system.Remove(path) // it may have ended
}
