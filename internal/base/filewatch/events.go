package filewatch

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/fsnotify/fsnotify"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// origin is how the content of a file came about, as far as notifications show.
type origin int32

const (
	unknown origin = iota
	renamed        // the file, or a link beside it, was replaced atomically
	created        // the file was moved here from elsewhere, or a writer has just opened it
	written        // in place, and the writer may not have finished
)

// receive wakes Wait for each notification that matters, until system is closed. It needs a
// goroutine of its own: fsnotify sends errors while it holds a lock that Add needs.
func (w *Watcher) receive(system *fsnotify.Watcher) {
	for {
		how, matters, open := written, true, false // an error means that notifications were lost
		select {
		case _, open = <-system.Errors:
		case event, ok := <-system.Events:
			how, matters = w.cfg.classify(event)
			open = ok
		}
		if !open {
			return
		}

		if how != unknown {
			w.latest.Store(int32(how))
		}
		if matters || w.noise.Add(1) == maxNoise {
			wakeup.Signal(w.wake)
		}
	}
}

// classify reports whether an event matters, and what it says about the content.
func (c Config) classify(event fsnotify.Event) (how origin, matters bool) {
	name := filepath.Clean(event.Name)
	isFile := slices.ContainsFunc(c.Paths, func(path string) bool { return filepath.Clean(path) == name })
	isDir := slices.ContainsFunc(c.Paths, func(path string) bool { return filepath.Dir(path) == name })

	switch {
	case c.Subdirs != nil:
		return unknown, event.Op != fsnotify.Write
	case isFile && event.Has(fsnotify.Write):
		return written, true
	case hasOldName(event) && (isFile || c.leadsThrough(name)): // Kubernetes swaps the link ..data
		return renamed, true
	case isFile && event.Has(fsnotify.Create):
		return created, true
	}
	return unknown, isFile || isDir
}

// hasOldName reports whether an event comes from a rename between watched directories. fsnotify
// reveals that only in the text of the event, which then ends with the old name.
func hasOldName(event fsnotify.Event) bool {
	plain := fsnotify.Event{Name: event.Name, Op: event.Op}
	return event.Has(fsnotify.Create) && strings.HasPrefix(event.String(), plain.String()+" ")
}

// leadsThrough reports whether a path resolves to the same place as name, or to a place below it.
func (c Config) leadsThrough(name string) bool {
	const slash = string(filepath.Separator)

	place, err := filepath.EvalSymlinks(name)
	return err == nil && slices.ContainsFunc(c.Paths, func(path string) bool {
		file, err := filepath.EvalSymlinks(path)
		return err == nil && strings.HasPrefix(file+slash, place+slash)
	})
}
