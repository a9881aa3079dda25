package peers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/filewatch"
)

// Change describes one change of a watched list of peers. Its lists belong to the caller.
type Change struct {
	Path     string // the file; "" while none of several paths exists
	Previous *Peers // the previous list; nil in the first change
	Current  *Peers // the current list; after an error, the last good list or nil
	Diff     Diff   // from Previous to Current; empty if only Info or the order changed
}

// WatchOptions tunes [WatchWith]. Fields that are zero or negative select the default.
type WatchOptions struct {
	// Poll is how often the file is read even if the system reports no change. NFS, SMB and FUSE
	// never report changes. The default is 2 s.
	Poll time.Duration

	// Debounce is how long a file that is written in place must stay the same before it counts. A
	// file that a rename has replaced counts at once. The default is 50 ms.
	Debounce time.Duration

	// NoEvents disables the notifications of the system, so that only Poll finds changes.
	NoEvents bool
}

const (
	// pollInterval is the time between two reads of the file while the system refuses notifications.
	pollInterval = 200 * time.Millisecond

	defaultDebounce = 50 * time.Millisecond

	// watchDebounce is the Debounce that Watch uses. Nodes follow their peers file with Watch.
	watchDebounce = 200 * time.Millisecond
)

// Watch follows a peers file, which need not exist yet. The first element comes at once: the list as
// it is, or an error if there is none. Then an element comes for each change of the list: at once if
// a rename replaces the file or a symbolic link in its directory, as in Kubernetes; after 0.2 s
// without further change if the file is written in place; and within 3 s if a link in another
// directory changes, or the file system sends no notifications. On macOS and the BSDs, the file is
// polled every 0.2 s instead.
//
//	for change, err := range peers.Watch(ctx, path) {
//		if err != nil {
//			log.Println(err) // change.Current is still the last good list
//			continue
//		}
//		use(change.Current, change.Diff)
//	}
//
// An error does not end the stream: a file that is missing, unreadable, half written or not valid
// (see [Peers.Validate]) is reported once for each distinct state that lasts, and the last good
// list stays. The next good list comes even if it is the same as before, so that an alarm can be
// cleared; otherwise, writing the same list again does not count as a change. The errors are
// [*InvalidError] for invalid content, and the errors of [LoadFrom] otherwise; a missing file matches
// [fs.ErrNotExist].
//
// The stream ends when ctx does or the caller breaks out of the loop. It runs in the caller's
// goroutine: changes during the loop body are then seen as one. Each range over the result starts a
// separate watch.
func Watch(ctx context.Context, path string) iter.Seq2[Change, error] {
	return WatchWith(ctx, WatchOptions{Debounce: watchDebounce}, path)
}

// WatchWith is [Watch] with options and any number of paths, such as the result of [SearchPaths]. It
// reads the first of them that exists. Once that file has held a good list, WatchWith follows only
// that file, even if the file is removed. Without any path, the stream yields one error and ends.
func WatchWith(ctx context.Context, opts WatchOptions, paths ...string) iter.Seq2[Change, error] {
	paths = slices.Clone(paths)

	return func(yield func(Change, error) bool) {
		if len(paths) == 0 {
			yield(Change{}, errors.New("peers: no path to watch"))
			return
		}

		w := watcher{paths: paths}
		for content := range filewatch.Follow(ctx, opts.file(paths, w.read)) {
			if change, report := w.accept(content); report && !yield(change, content.Err) {
				return
			}
		}
	}
}

func (o WatchOptions) file(paths []string, read func() filewatch.Content) filewatch.File {
	cfg := filewatch.Config{
		Paths:    paths,
		Poll:     max(o.Poll, 0),
		NoEvents: o.NoEvents,
	}
	if !o.NoEvents {
		cfg.FastPoll = pollInterval
	}

	return filewatch.File{
		Config:       cfg,
		Read:         read,
		Settle:       cmp.Or(max(o.Debounce, 0), defaultDebounce),
		SelfChecking: true,
	}
}

// watcher turns the contents of a file into changes.
type watcher struct {
	paths []string // all candidates, or the one that was chosen

	decoded filewatch.Content // the content that was decoded last
	list    *Peers            // the list in that content

	good   *Peers // the last good list
	failed bool   // the last element was an error
}

// read reads the file, and decodes it if it has changed.
func (w *watcher) read() filewatch.Content {
	path, data, err := w.readFirst()
	if err != nil {
		return filewatch.Content{Path: path, Err: err}
	}

	if path != w.decoded.Path || !bytes.Equal(data, w.decoded.Data) {
		if w.list, err = decodePeers(data, path); err == nil {
			err = w.list.Validate()
		}
		w.decoded = filewatch.Content{Path: path, Data: data, Err: err}
	}
	return w.decoded
}

// readFirst reads the first of the files that exists.
func (w *watcher) readFirst() (path string, data []byte, err error) {
	path = w.paths[0]
	if len(w.paths) > 1 {
		if path, err = firstExisting(w.paths, os.Stat); err != nil {
			return "", nil, err
		}
	}

	err = filewatch.CheckRegular(path)
	if _, fromSystem := errors.AsType[*fs.PathError](err); err != nil && !fromSystem {
		return path, nil, fmt.Errorf("peers: %w", err)
	}

	data, err = readFile(path)
	return path, data, err
}

// accept processes the content from the last call of read, and reports whether it is a change.
func (w *watcher) accept(content filewatch.Content) (change Change, report bool) {
	previous := w.good
	if content.Err != nil {
		w.failed = true
		return Change{Path: content.Path, Previous: previous.Clone(), Current: previous.Clone()}, true
	}

	report = w.failed || !w.list.same(previous)
	w.paths, w.good, w.failed = []string{content.Path}, w.list, false

	return Change{
		Path:     content.Path,
		Previous: previous.Clone(),
		Current:  w.list.Clone(),
		Diff:     previous.Diff(w.list),
	}, report
}
