// Command start measures a node without peers: the time and the allocations of kith.Start, the
// resident memory of a program with such a node, the size of that program, and the time to load a
// large peers file. Run it in the bench directory:
//
//	go run ./start
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/peers"
)

func main() {
	if err := measure(); err != nil {
		log.Fatal(err)
	}
}

func measure() error {
	dir, err := os.MkdirTemp("", "kith-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "replica")
	stripped := program + "-stripped"
	for out, flags := range map[string]string{program: "", stripped: "-s -w"} {
		build := exec.Command("go", "build", "-ldflags", flags, "-o", out, "../examples/replica")
		build.Stderr = os.Stderr
		if err := build.Run(); err != nil {
			return err
		}
	}
	if err := startTimes(dir); err != nil {
		return err
	}
	if err := loadTime(dir); err != nil {
		return err
	}
	rss, err := resident(program, dir)
	if err != nil {
		return err
	}
	fmt.Printf("resident memory of examples/replica, a node of one: kith %.1f MiB\n", float64(rss)/1024)
	for _, p := range []string{program, stripped} {
		info, err := os.Stat(p)
		if err != nil {
			return err
		}
		fmt.Printf("size of %s: kith %.1f MiB\n", filepath.Base(p), float64(info.Size())/(1<<20))
	}
	return nil
}

// startTimes starts and closes nodes in this process.
func startTimes(dir string) error {
	os.Setenv("HOME", dir) // without a peers file
	const rounds = 200
	quiet := slog.New(slog.DiscardHandler)
	var took []time.Duration
	var before, after runtime.MemStats
	var allocs uint64
	for range rounds {
		runtime.ReadMemStats(&before)
		start := time.Now()
		node, err := kith.Start(context.Background(), kith.Config{Standalone: true, Logger: quiet})
		if err != nil {
			return err
		}
		took = append(took, time.Since(start))
		runtime.ReadMemStats(&after)
		allocs += after.Mallocs - before.Mallocs
		if err := node.Close(); err != nil {
			return err
		}
	}
	slices.Sort(took)
	fmt.Printf("start of a node of one, p50: kith %.2f ms\n", harness.Milliseconds(took[rounds/2]))
	fmt.Printf("start of a node of one, p99: kith %.2f ms\n", harness.Milliseconds(took[rounds*99/100]))
	fmt.Printf("start of a node of one, allocations: kith %d\n", allocs/rounds)
	return nil
}

// loadTime loads a large peers file several times.
func loadTime(dir string) error {
	const count = 10_000
	entries := make([]string, count)
	for i := range entries {
		entries[i] = fmt.Sprintf(`{"pid": %d, "name": "node-%d", "ip_address": "10.0.%d.%d", "port": 6001}`,
			i+1, i, i/250, i%250+1)
	}
	path := filepath.Join(dir, "large.json")
	if err := os.WriteFile(path, []byte(`{"replicas": [`+strings.Join(entries, ",\n")+"]}"), 0o600); err != nil {
		return err
	}

	var took []time.Duration
	for range 9 {
		start := time.Now()
		if _, err := peers.LoadFrom(path); err != nil {
			return err
		}
		took = append(took, time.Since(start))
	}
	fmt.Printf("load of a peers file with %d peers: kith %.1f ms\n", count, harness.Milliseconds(harness.Median(took)))
	return nil
}

// resident runs program in an empty directory and returns its resident memory after 3 s, in KiB.
func resident(program, dir string) (kib int64, err error) {
	cmd := exec.Command(program)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "KITH_STANDALONE=1"}
	p, err := process.Launch(cmd)
	if err != nil {
		return 0, err
	}
	defer p.Kill() // there is no state to lose, and SIGINT may be ignored
	time.Sleep(3 * time.Second)
	return harness.ProcStatus(p.PID(), "VmRSS")
}
