package filewatch

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/fsnotify/fsnotify"

	"github.com/kith-go/kith/internal/wakeup"
)

// origin is how the content of a file came about, as far as notifications show.
type origin int32

const (
	unknown origin = iota
	renamed        // the file, or a link on the way to it, was replaced atomically
	created        // the file was moved here from elsewhere, or a writer has just opened it
	written        // in place, and the writer may not have finished
)

// subscription collects the notifications of one Watcher. It is safe for concurrent use.
type subscription struct {
	wake   chan struct{} // capacity 1
	origin atomic.Int32  // the latest that was not taken yet
}

// notify never blocks. An unknown origin does not replace a known one.
func (s *subscription) notify(how origin) {
	if how != unknown {
		s.origin.Store(int32(how))
	}
	wakeup.Signal(s.wake)
}

func (s *subscription) peek() origin { return origin(s.origin.Load()) }

func (s *subscription) take() origin { return origin(s.origin.Swap(int32(unknown))) }

// interest contains the paths whose notifications a Watcher needs. It does not change once it is in
// use.
type interest struct {
	entries map[string]bool // of all trails
	files   map[string]bool // the entries that the paths name, except directories
	lists   map[string]bool // directories of which every entry matters
	dirs    map[string]bool // to watch for all that
}

// newInterest resolves the paths of cfg.
func newInterest(cfg Config) interest {
	i := interest{
		entries: make(map[string]bool),
		files:   make(map[string]bool),
		lists:   make(map[string]bool),
		dirs:    make(map[string]bool),
	}

	for _, path := range cfg.Paths {
		target := i.addTrail(path)
		if cfg.Subdirs == nil || !i.addList(target) {
			continue
		}

		entries, _ := os.ReadDir(target) // the caller finds the error when it looks
		for _, e := range entries {
			if cfg.Subdirs(e.Name()) {
				i.addList(i.addTrail(filepath.Join(target, e.Name())))
			}
		}
	}
	return i
}

// addTrail adds the entries that decide which file path names, and returns the last one.
func (i interest) addTrail(path string) (target string) {
	entries, whole := trail(path)
	for _, target = range entries {
		i.entries[target] = true
		i.dirs[filepath.Dir(target)] = true
	}

	if whole && !isDir(target) {
		i.files[target] = true
	}
	return target
}

// addList adds all entries of a directory. It returns false if there is no such directory.
func (i interest) addList(dir string) bool {
	if !isDir(dir) {
		return false
	}
	i.lists[dir], i.dirs[dir] = true, true
	return true
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// classify reports whether an event in dir matters, and what it says about the content.
func (i interest) classify(event fsnotify.Event, dir string) (how origin, matters bool) {
	switch {
	case i.lists[dir]:
		return unknown, event.Op != fsnotify.Write
	case !i.entries[event.Name]:
		return unknown, i.dirs[event.Name] // the directory itself was removed or renamed
	case event.Has(fsnotify.Write):
		return written, true
	case !event.Has(fsnotify.Create):
		return unknown, true
	case hasOldName(event):
		return renamed, true
	case i.files[event.Name]:
		return created, true
	}
	return written, true // a new directory on the way, in which writes were not watched
}

// hasOldName reports whether a Create event comes from a rename between watched directories.
// fsnotify reveals that only in the text of the event, which then ends with the old name.
func hasOldName(event fsnotify.Event) bool {
	plain := fsnotify.Event{Name: event.Name, Op: event.Op}
	return strings.HasPrefix(event.String(), plain.String()+" ")
}
