//go:build (amd64 || arm64) && !go1.27

package disk_test

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/storage/disk"
)

// TestThreadBesideTheRuntime: the thread runs without a processor, so it must work while the runtime
// collects garbage, walks stacks and sends signals, and it must not delay any of that.
func TestThreadBesideTheRuntime(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	if pprof.StartCPUProfile(io.Discard) == nil {
		defer pprof.StopCPUProfile()
	}

	f, err := disk.System{}.Create(filepath.Join(t.TempDir(), "file"))
	must(t, err)
	defer f.Close()
	var w disk.Writer
	defer w.Close()

	var stop atomic.Bool
	var rounds atomic.Int64
	var disturbing sync.WaitGroup
	defer disturbing.Wait()
	defer stop.Store(true)
	disturbing.Go(func() {
		for !stop.Load() {
			runtime.GC()
			pprof.Lookup("goroutine").WriteTo(io.Discard, 2)
			signalThreads()
			rounds.Add(1)
		}
	})

	var want []byte
	for i := 0; i < 30 || rounds.Load() < 30; i++ {
		sector := bytes.Repeat([]byte{byte(i)}, 512)
		must(t, w.Write(f, sector, int64(len(want)), true))
		want = append(want, sector...)
	}

	got := make([]byte, len(want)+1)
	if n, _ := f.ReadAt(got, 0); !bytes.Equal(got[:n], want) {
		t.Errorf("%d bytes, which are not the %d that were written", n, len(want))
	}
}

// signalThreads sends the runtime's signal for preemption to all threads of this process.
func signalThreads() {
	names, _ := filepath.Glob("/proc/self/task/*")
	for _, name := range names {
		tid, _ := strconv.Atoi(strings.TrimPrefix(name, "/proc/self/task/"))
		syscall.Tgkill(os.Getpid(), tid, syscall.SIGURG)
	}
}
