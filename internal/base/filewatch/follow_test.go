package filewatch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/wait"
)

func TestMain(m *testing.M) { leak.Main(m) }

// never is a time that no test waits for. As Poll it leaves everything to notifications, and as
// Settle it lets only atomic replacements pass.
const never = time.Hour

// followed is a file that is followed until the test ends.
type followed struct {
	t        *testing.T
	contents chan Content
	read     atomic.Pointer[string] // last
	reads    atomic.Int64
}

// start follows path, and returns when it has been read once. The first content is dropped.
func start(t *testing.T, path string, file File) *followed {
	t.Helper()
	f := &followed{t: t, contents: make(chan Content, 100)}
	file.Paths = []string{path}
	file.Read = func() Content {
		data, err := os.ReadFile(path)
		f.read.Store(new(string(data)))
		f.reads.Add(1)
		return Content{Data: data, Err: err}
	}

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for content := range Follow(t.Context(), file) {
			f.contents <- content
		}
	})
	f.next()
	return f
}

func (f *followed) next() Content {
	f.t.Helper()
	select {
	case content := <-f.contents:
		return content
	case <-time.After(wait.Patience):
		f.t.Fatal("no content arrived")
		return Content{}
	}
}

// want fails unless the next content is text.
func (f *followed) want(text string) {
	f.t.Helper()
	if got := f.next(); string(got.Data) != text || got.Err != nil {
		f.t.Fatalf("got %q, %v; want %q", got.Data, got.Err, text)
	}
}

func (f *followed) waitUntilRead(text string) {
	f.t.Helper()
	wait.Until(f.t, "the file is read", func() bool { return *f.read.Load() == text })
}

func needInotify(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the test depends on the notifications of Linux")
	}

	system, err := fsnotify.NewWatcher()
	if err != nil {
		t.Skip(err)
	}
	system.Close()
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func write(path, text string) error { return os.WriteFile(path, []byte(text), 0o600) }

func replace(path, text string) error {
	return errors.Join(write(path+".new", text), disk.Rename(path+".new", path))
}

func newFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	must(t, write(path, "first"))
	return path
}

func TestAtomicReplacementIsDeliveredAtOnce(t *testing.T) {
	needInotify(t)
	path := newFile(t)
	f := start(t, path, File{Poll: never, Settle: never})

	for i := range 20 {
		must(t, replace(path, fmt.Sprint(i)))
		f.want(fmt.Sprint(i))
	}

	other := newFile(t)
	must(t, write(other, "from another directory"), os.Rename(other, path))
	f.want("from another directory")
}

// TestKubernetes updates a volume as the kubelet does: file → ..data/file, ..data → a directory.
func TestKubernetes(t *testing.T) {
	needInotify(t)
	t.Chdir(t.TempDir())
	update := func(n int) {
		dir := fmt.Sprint("..", n)
		must(t, os.Mkdir(dir, 0o700), write(dir+"/file", dir), os.Symlink(dir, "..data_tmp"),
			os.Rename("..data_tmp", "..data"), os.RemoveAll(fmt.Sprint("..", n-1)))
	}
	update(0)
	must(t, os.Symlink("..data/file", "file"))

	f := start(t, "file", File{Poll: never, Settle: never})
	for n := 1; n < 10; n++ {
		update(n)
		f.want(fmt.Sprint("..", n))
	}
}

func TestWaysToSave(t *testing.T) {
	needInotify(t)
	for name, save := range map[string]func(path, text string) error{
		"in place": write,
		"rename away and write": func(path, text string) error {
			return errors.Join(os.Rename(path, path+"~"), write(path, text), os.Remove(path+"~"))
		},
		"remove and write": func(path, text string) error {
			return errors.Join(os.Remove(path), write(path, text))
		},
		"through a hard link, as through a bind mount": func(path, text string) error {
			link := filepath.Dir(path) + ".link"
			return errors.Join(os.Link(path, link), write(link, text), os.Remove(link))
		},
		"new directory": func(path, text string) error {
			dir := filepath.Dir(path)
			return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), write(path, text))
		},
		"renamed directory": func(path, text string) error {
			dir := filepath.Dir(path)
			return errors.Join(os.Mkdir(dir+".new", 0o700), write(dir+".new/file", text),
				os.Rename(dir, dir+text), os.Rename(dir+".new", dir))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := newFile(t)
			cfg := Config{Poll: never, FastPoll: 10 * time.Millisecond} // polls while the directory is missing
			f := start(t, path, File{Config: cfg, Settle: time.Millisecond})

			for _, text := range []string{"a", "b", "c"} {
				must(t, save(path, text))
				for string(f.next().Data) != text { // a slow machine may show the steps
				}
			}
		})
	}
}

func TestDirectoryThatDoesNotExistYet(t *testing.T) {
	needInotify(t)
	top := filepath.Join(t.TempDir(), "a")
	path := filepath.Join(top, "b", "c", "file")
	f := start(t, path, File{Poll: never, FastPoll: 10 * time.Millisecond, Settle: time.Millisecond})

	for _, text := range []string{"one", "two"} {
		must(t, os.MkdirAll(filepath.Dir(path), 0o700), replace(path, text))
		f.want(text)

		must(t, os.RemoveAll(top))
		if got := f.next(); !errors.Is(got.Err, fs.ErrNotExist) {
			t.Fatalf("without the directory: %+v", got)
		}
	}
}

func TestHalfWrittenFileIsNotDelivered(t *testing.T) {
	needInotify(t)
	for name, prepare := range map[string]func(path string) error{
		"truncated":    func(string) error { return nil },
		"removed":      os.Remove,
		"renamed away": func(path string) error { return os.Rename(path, path+"~") },
		"in a new directory": func(path string) error {
			return errors.Join(os.RemoveAll(filepath.Dir(path)), os.Mkdir(filepath.Dir(path), 0o700))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := newFile(t)
			f := start(t, path, File{Poll: 10 * time.Millisecond, Settle: never})

			must(t, prepare(path), write(path, "half"))
			f.waitUntilRead("half")
			time.Sleep(4 * createDelay)

			must(t, replace(path, "whole"))
			f.want("whole")
		})
	}
}

func TestOtherLinkDoesNotEndTheWait(t *testing.T) {
	needInotify(t)
	t.Chdir(t.TempDir())
	must(t, write("target", "first"), write("other", ""), os.Symlink("target", "file"))
	f := start(t, "file", File{Poll: 10 * time.Millisecond, Settle: never})

	must(t, write("target", "half"))
	f.waitUntilRead("half")
	must(t, os.Symlink("other", "link.new"), os.Rename("link.new", "link"))
	time.Sleep(4 * createDelay)

	must(t, replace("target", "whole"))
	f.want("whole")
}

// Writes go unnoticed once the watches of a busy directory are released.
func TestNewFileInBusyDirectoryMustSettle(t *testing.T) {
	w := New(Config{Paths: []string{newFile(t)}, Poll: time.Millisecond})
	defer w.Close()

	w.latest.Store(int32(created))
	w.noise.Store(maxNoise)
	if w.Wait(t.Context(), never); w.origin == created {
		t.Error("the file counts as complete")
	}
}

// TestVirtualTime: a bubble polls, at exact times, and content must stay the same for Settle.
func TestVirtualTime(t *testing.T) {
	if wakeup.InVirtualTime() {
		t.Error("real time counts as virtual")
	}

	synctest.Test(t, func(t *testing.T) {
		path := newFile(t)
		f := start(t, path, File{FastPoll: time.Second, Settle: 2 * time.Second})
		begun := time.Now()

		time.Sleep(time.Second / 10)
		for _, text := range []string{"a", "ab", "abc"} {
			must(t, write(path, text))
			time.Sleep(1700 * time.Millisecond)
		}
		f.want("abc")
		if took := time.Since(begun); took != 6*time.Second {
			t.Errorf("the content came after %v, want 6s", took)
		}
	})
}

func TestPollingReplacesRefusedNotifications(t *testing.T) {
	needInotify(t)
	var exhausted atomic.Bool
	exhausted.Store(true)
	open := func() (*fsnotify.Watcher, error) {
		if exhausted.Load() {
			return nil, syscall.EMFILE
		}
		return fsnotify.NewWatcher()
	}

	path := newFile(t)
	f := start(t, path, File{Poll: never, FastPoll: time.Millisecond, open: open})
	must(t, replace(path, "second"))
	f.want("second")

	w := New(Config{Paths: []string{path}, Poll: time.Millisecond, open: open})
	defer w.Close()
	exhausted.Store(false)
	wait.Until(t, "notifications are back", func() bool { return w.Wait(t.Context(), never) && w.watching })
}

// TestSlowPollingFindsSilentChanges changes what no watch covers, as another client of NFS does.
func TestSlowPollingFindsSilentChanges(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.MkdirAll("a/b", 0o700), write("a/b/file", "first"))
	must(t, os.MkdirAll("new/b", 0o700), write("new/b/file", "second"))

	f := start(t, "a/b/file", File{Poll: 10 * time.Millisecond})
	must(t, os.Rename("a", "old"), os.Rename("new", "a"))
	for string(f.next().Data) != "second" {
	}
}

func TestNeighboursCauseNoReads(t *testing.T) {
	needInotify(t)
	path := newFile(t)
	state := path + ".state"
	must(t, os.Mkdir(state, 0o700))
	f := start(t, path, File{Poll: never, Settle: never})

	for range 50 {
		must(t, write(path+".log", "line"), replace(filepath.Join(state, "log"), "entry"))
	}
	must(t, replace(path, "second"))
	f.want("second")
	if n := f.reads.Load(); n > 6 {
		t.Errorf("the file was read %d times", n)
	}
}

func TestBusyDirectoryIsPolled(t *testing.T) {
	needInotify(t)
	path := newFile(t)
	w := New(Config{Paths: []string{path}, Poll: never, FastPoll: time.Millisecond})
	defer w.Close()

	for i := 0; w.watching; i++ { // the system merges equal notifications
		must(t, write(fmt.Sprint(path, i%2), "line"))
		w.Wait(t.Context(), 0)
	}
	if !w.Wait(t.Context(), wait.Patience) || w.watching {
		t.Error("the busy directory is not polled")
	}

	w.nextArm = time.Now()
	if !w.Wait(t.Context(), wait.Patience) || !w.watching {
		t.Error("notifications do not return")
	}
}

func TestLinkIntoAnotherDirectory(t *testing.T) {
	needInotify(t)
	target, path := newFile(t), filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(target, path))
	f := start(t, path, File{Poll: 50 * time.Millisecond, Settle: time.Millisecond})

	for i, save := range []func(path, text string) error{write, replace, write} {
		must(t, save(target, fmt.Sprint(i)))
		for string(f.next().Data) != fmt.Sprint(i) { // a slow machine may show the steps
		}
	}
}

func TestSystemsWithKqueuePoll(t *testing.T) {
	for goos, want := range map[string]bool{"darwin": true, "freebsd": true, "linux": false, "windows": false} {
		if usesKqueue(goos) != want {
			t.Errorf("%s: got %t", goos, !want)
		}
	}
}

func TestSubdirs(t *testing.T) {
	needInotify(t)
	dir := t.TempDir()
	w := New(Config{Paths: []string{dir}, Subdirs: func(string) bool { return true }, Poll: never})
	defer w.Close()

	entry := filepath.Join(dir, "task", "entry")
	for i, change := range []func() error{
		func() error { return os.Mkdir(filepath.Dir(entry), 0o700) },
		func() error { return os.Symlink("anything", entry) },
		func() error { return os.Remove(entry) },
	} {
		must(t, change())
		if !w.Wait(t.Context(), wait.Patience) {
			t.Fatalf("change %d was not noticed", i)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if w.Wait(t.Context(), time.Millisecond) || w.Wait(ctx, never) {
		t.Error("Wait reports a change without one")
	}
}

func TestLoopOfLinks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	need.Symlink(t, "file", path)
	f := start(t, path, File{})

	must(t, replace(path, "fixed"))
	f.want("fixed")
}
