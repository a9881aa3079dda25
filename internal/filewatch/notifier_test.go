package filewatch

import (
	"testing"
	"time"

	"github.com/fsnotify/fsnotify"
)

func TestSystemsWithKqueuePoll(t *testing.T) {
	for _, goos := range []string{"darwin", "ios", "dragonfly", "freebsd", "netbsd", "openbsd"} {
		t.Run(goos, func(t *testing.T) {
			p := &pool{goos: goos, open: func() (*fsnotify.Watcher, error) {
				t.Error("notifications were requested")
				return fsnotify.NewWatcher()
			}}

			path := newFile(t)
			f := start(t, p, path, File{Config: Config{Poll: never, FastPoll: 20 * time.Millisecond}})
			must(t, replace(path, "second"))
			f.want("second")
		})
	}
}
