package peers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/testutil/need"
)

// element is one of a stream.
type element struct {
	Change
	err error
}

// listener collects a stream in a goroutine that ends with the test.
type listener struct {
	t        *testing.T
	elements chan element
}

func listen(t *testing.T, stream func(context.Context) iter.Seq2[Change, error]) *listener {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &listener{t: t, elements: make(chan element)}
	var running sync.WaitGroup
	running.Go(func() {
		for change, err := range stream(ctx) {
			select {
			case l.elements <- element{change, err}:
			case <-ctx.Done():
			}
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	return l
}

func (l *listener) next() element {
	l.t.Helper()
	select {
	case e := <-l.elements:
		return e
	case <-time.After(patience):
		l.t.Fatal("no element arrived")
		return element{}
	}
}

// list waits for a list of n peers to be the next element.
func (l *listener) list(n int) element {
	l.t.Helper()
	e := l.next()
	if e.err != nil || len(e.Current.entries()) != n {
		l.t.Fatalf("got %d peers, error %v; want %d peers", len(e.Current.entries()), e.err, n)
	}
	if want := e.Previous.Diff(e.Current); e.Diff.String() != want.String() {
		l.t.Fatalf("the difference is\n%s\nwant\n%s", e.Diff, want)
	}
	return e
}

// failure waits for an error to be the next element, while n peers stay.
func (l *listener) failure(n int, text string) element {
	l.t.Helper()
	e := l.next()
	if e.err == nil || !strings.Contains(e.err.Error(), text) {
		l.t.Fatalf("got %d peers, error %v; want an error with %q", len(e.Current.entries()), e.err, text)
	}
	if got := len(e.Current.entries()); got != n || !e.Diff.Empty() {
		l.t.Fatalf("with the error %v there are %d peers, want the last %d; difference %s", e.err, got, n, e.Diff)
	}
	return e
}

// rename replaces a file atomically.
func rename(t testing.TB, path string, data []byte) {
	t.Helper()
	write(t, path+".new", data)
	if err := disk.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// watch runs a test in virtual time with a watch of a new file that lists n peers.
func watch(t *testing.T, n int, test func(t *testing.T, l *listener, path string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		path := inDir(t, string(encoded(t, some(n))))
		l := listen(t, func(ctx context.Context) iter.Seq2[Change, error] { return Watch(ctx, path) })
		if e := l.list(n); e.Previous != nil || len(e.Diff.Added) != n || e.Path != path {
			t.Errorf("first element is %+v", e)
		}
		test(t, l, path)
	})
}

func TestWatchReplacing(t *testing.T) {
	for name, replace := range map[string]func(t *testing.T, path string, data []byte){
		"atomic rename": func(t *testing.T, path string, data []byte) { rename(t, path, data) },
		"in place":      func(t *testing.T, path string, data []byte) { write(t, path, data) },
		"rename away and write, as vim does": func(t *testing.T, path string, data []byte) {
			must(t, os.Rename(path, path+"~"))
			write(t, path, data)
			must(t, os.Remove(path+"~"))
		},
		"Dump": func(t *testing.T, path string, data []byte) {
			list, err := decodePeers(data, "")
			must(t, err)
			must(t, list.Dump(path))
		},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, 1, func(t *testing.T, l *listener, path string) {
				for n := 2; n <= 4; n++ {
					replace(t, path, encoded(t, some(n)))
					if e := l.list(n); len(e.Diff.Added) != 1 || len(e.Previous.Peers) != n-1 {
						t.Errorf("step to %d is %+v", n, e)
					}
				}
			})
		})
	}
}

// TestWatchSameSizeAndTime: a file system with coarse times can hide a change from stat.
func TestWatchSameSizeAndTime(t *testing.T) {
	watch(t, 2, func(t *testing.T, l *listener, path string) {
		info, err := os.Stat(path)
		must(t, err)
		changed := some(2)
		changed.Peers[0].Port++
		write(t, path, encoded(t, changed))
		must(t, os.Chtimes(path, time.Time{}, info.ModTime()))
		l.list(2)
	})
}

func TestWatchSameContent(t *testing.T) {
	watch(t, 2, func(t *testing.T, l *listener, path string) {
		text, err := marshal(some(2)) // the same list with other white space
		must(t, err)
		rename(t, path, text)
		time.Sleep(time.Minute)
		// Had that been an element, it would come before this one.
		list := some(2)
		list.Info["note"] = "new"
		rename(t, path, encoded(t, list))
		if e := l.list(2); e.Current.Info["note"] != "new" || !e.Diff.Empty() {
			t.Errorf("element is %+v", e)
		}
	})
}

// TestWatchKubernetes swaps a directory of a mounted ConfigMap as the kubelet
// does: peers.json → ..data/peers.json, ..data → a directory named by time.
func TestWatchKubernetes(t *testing.T) {
	watch(t, 1, func(t *testing.T, l *listener, path string) {
		dir := filepath.Dir(path)
		for n := 2; n <= 4; n++ {
			next := fmt.Sprintf("..2026_11_0%d", n)
			must(t, os.Mkdir(filepath.Join(dir, next), 0o755))
			write(t, filepath.Join(dir, next, "peers.json"), encoded(t, some(n)))
			need.Symlink(t, next, filepath.Join(dir, "..data_tmp"))
			must(t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
			if n == 2 {
				must(t, os.Remove(path))
				must(t, os.Symlink(filepath.Join("..data", "peers.json"), path))
			}
			l.list(n)
		}
	})
}

func TestWatchRemovedAndCreated(t *testing.T) {
	watch(t, 2, func(t *testing.T, l *listener, path string) {
		must(t, os.Remove(path))
		if e := l.failure(2, path); !errors.Is(e.err, fs.ErrNotExist) {
			t.Errorf("error is %v", e.err)
		} else if e.Previous == e.Current || e.Previous.Peers[0] == e.Current.Peers[0] {
			t.Error("Previous and Current are one list")
		}
		// The same list again is reported, because the error is over.
		rename(t, path, encoded(t, some(2)))
		if e := l.list(2); !e.Diff.Empty() {
			t.Errorf("the difference is %s", e.Diff)
		}
		must(t, os.Remove(path))
		l.failure(2, path)
		must(t, os.Mkdir(path, 0o755))
		l.failure(2, "not a regular file")
		must(t, os.Remove(path))
		rename(t, path, encoded(t, some(3)))
		l.list(3)
	})
}

// TestWatchBadContent: bad content that lasts is reported once, and the last good list stays.
func TestWatchBadContent(t *testing.T) {
	watch(t, 2, func(t *testing.T, l *listener, path string) {
		whole := encoded(t, some(3))
		rename(t, path, whole[:10])
		time.Sleep(pollInterval / 2) // it is completed before the second look
		rename(t, path, whole)
		l.list(3)

		rename(t, path, whole[:len(whole)/2])
		l.failure(3, "ends in the middle")
		twice := some(3)
		twice.Peers[2].Name = "peer-1"
		for range 2 {
			rename(t, path, encoded(t, twice))
			time.Sleep(time.Minute)
		}
		if e := l.failure(3, "peer 1 of the list has the same"); e.Current.Peers[0].Name != "peer-1" {
			t.Errorf("the last good list became %+v", e.Current)
		}
		rename(t, path, whole)
		l.list(3)
	})
}

func TestWatchStops(t *testing.T) {
	path := inDir(t, string(encoded(t, some(1))))
	stream := Watch(t.Context(), path)
	for range 2 { // each range is a watch of its own
		for change, err := range stream {
			if err != nil || len(change.Current.Peers) != 1 || change.Previous != nil {
				t.Errorf("%+v, %v", change, err)
			}
			break
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range Watch(ctx, path) {
		cancel()
	}
	for change, err := range Watch(ctx, path) {
		t.Errorf("after the end came %+v, %v", change, err)
	}
}

// TestWatchSlowReader: changes during the loop body are seen as one.
func TestWatchSlowReader(t *testing.T) {
	path := inDir(t, string(encoded(t, some(1))))
	for change, err := range Watch(t.Context(), path) {
		must(t, err)
		if len(change.Current.Peers) == 9 {
			return
		}
		if change.Previous != nil {
			t.Fatalf("saw %d peers in between", len(change.Current.Peers))
		}
		change.Current.Peers[0].Name = "scribble" // the caller's own
		for n := 2; n <= 9; n++ {
			rename(t, path, encoded(t, some(n)))
		}
	}
}
