package main

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
)

// fullPipe blocks each write until it is closed.
type fullPipe chan struct{}

func (p fullPipe) Write(b []byte) (int, error) {
	<-p
	return len(b), nil
}

// An agent whose standard output and error block serves, and ends on a signal or an error.
func TestAgentWithBlockedOutput(t *testing.T) {
	long.Test(t)
	t.Parallel()
	pipe := make(fullPipe)
	defer close(pipe)

	start := func(ctx context.Context, args ...string) <-chan int {
		code := make(chan int, 1)
		go func() {
			code <- run(ctx, append([]string{"agent"}, args...), strings.NewReader(""), pipe, pipe, func(string) string { return "" })
		}()
		return code
	}
	await := func(ended <-chan int, want int) {
		t.Helper()
		select {
		case code := <-ended:
			if code != want {
				t.Errorf("exit code %d, want %d", code, want)
			}
		case <-time.After(time.Minute):
			t.Fatal("the agent has not ended")
		}
	}

	dir, health := t.TempDir(), ports.Addr(t)
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	ended := start(ctx, "--name", "alpha", "--peers", writePeers(t, dir, "alpha"), "--dir", filepath.Join(dir, "alpha"),
		"--standalone", "--http", "off", "--health", health)
	failed := start(t.Context(), "--key-file", filepath.Join(dir, "missing"))

	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		resp, err := http.Get("http://" + health + "/readyz")
		if err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				break
			}
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("the agent is not ready: %v", err)
		}
	}

	signal()
	await(ended, exitOK)
	await(failed, exitFailed)
}
