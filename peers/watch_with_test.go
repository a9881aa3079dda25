package peers

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func listenWith(t *testing.T, opts WatchOptions, paths ...string) *listener {
	t.Helper()
	return listen(t, func(ctx context.Context) iter.Seq2[Change, error] { return WatchWith(ctx, opts, paths...) })
}

// TestWatchWithNotifications: a rename waits neither for Poll nor for Debounce, and a valid list
// that is written in place waits for Debounce.
func TestWatchWithNotifications(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the test depends on the notifications of Linux")
	}
	path := inDir(t, string(encoded(t, some(1))))
	l := listenWith(t, WatchOptions{Poll: time.Hour, Debounce: time.Hour}, path)
	l.list(1)

	must(t, some(2).Dump(path))
	l.list(2)

	write(t, path, encoded(t, some(3)))
	time.Sleep(100 * time.Millisecond)
	must(t, some(4).Dump(path))
	l.list(4)
}

func TestWatchWithNoEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := inDir(t, string(encoded(t, some(1))))
		l := listenWith(t, WatchOptions{Poll: 7 * time.Second, NoEvents: true}, path)
		l.list(1)

		begun := time.Now()
		rename(t, path, encoded(t, some(2)))
		l.list(2)
		if took := time.Since(begun); took != 7*time.Second {
			t.Errorf("the change came after %v, want 7s", took)
		}
	})
}

// TestWatchWithSeveralPaths: the first file that holds a good list is followed alone.
func TestWatchWithSeveralPaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first, second := filepath.Join(dir, "first.json"), filepath.Join(dir, "second.json")
		l := listenWith(t, WatchOptions{Poll: -1, Debounce: -1}, first, second)
		if e := l.failure(0, second); !errors.Is(e.err, fs.ErrNotExist) || e.Path != "" {
			t.Errorf("without a file: %+v", e)
		}

		rename(t, second, encoded(t, some(2)))
		if e := l.list(2); e.Path != second {
			t.Errorf("the path is %q", e.Path)
		}

		rename(t, first, encoded(t, some(1)))
		must(t, os.Remove(second))
		l.failure(2, second)
	})
}

func TestWatchWithoutPath(t *testing.T) {
	var errs []error
	for _, err := range WatchWith(t.Context(), WatchOptions{}) {
		errs = append(errs, err)
	}
	if len(errs) != 1 || errs[0] == nil {
		t.Errorf("the stream is %v", errs)
	}
}
