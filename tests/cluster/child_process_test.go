package cluster_test

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// A node starts again at once, although a child process has copies of its sockets and of its lock
// file until it has loaded its program.
func TestRestartWhileProcessesStart(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)})

	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	for range 2 {
		starting.Go(func() {
			for ctx.Err() == nil {
				exec.CommandContext(ctx, os.Args[0], "-test.run=^$").Run()
			}
		})
	}

	for range 100 {
		c.Kill("alpha")
		c.Restart("alpha")
	}
}
