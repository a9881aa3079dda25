package setup_test

import (
	"log/slog"
	"math"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
)

// A node starts again at once, although a child process has copies of its sockets and of its lock
// file until it has loaded its program.
func TestRestartWhileProcessesStart(t *testing.T) {
	long.Costly(t)
	c := kithtest.Start(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)})

	for range 2 {
		process.Churn(t, math.MaxInt)
	}

	for range 100 {
		c.Kill("alpha")
		c.Restart("alpha")
	}
}
