package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// With --grace, a call outlasts all default limits after kith serve or its agent gets SIGTERM. It
// can use the agent meanwhile.
func TestGrace(t *testing.T) {
	long.Test(t)
	t.Parallel()
	needSignals(t)
	needShell(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct{ stopped, crontab string }{
		{"serve", "# none\n"},
		{"agent", "# none\n"},
		{"agent with a schedule", `@every 1s | {"func": "f"}` + "\n"},
	} {
		t.Run(tt.stopped, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write(t, filepath.Join(dir, "crontab"), tt.crontab)
			agent := launch(t, dir, "agent", "--standalone", "--http", "127.0.0.1:0", "--json", "--grace", "5m", "--crontab", "crontab")
			api := agent.ready(t).HTTP

			const script = `touch begun; until test -e finish; do sleep 0.1; done; "$0" set k v && touch done`
			serve := launch(t, dir, "serve", "f", "--api", api, "--timeout", "5m", "--grace", "5m", "--", "sh", "-c", script, self)
			wait.Until(t, "the function is offered", func() bool { return strings.Contains(serve.err.String(), "serving f") })

			var call *program
			if !strings.HasPrefix(tt.crontab, "@") {
				call = launch(t, dir, "call", "f", "x", "--api", api, "--timeout", "5m")
			}
			awaitFile(t, filepath.Join(dir, "begun"), "")

			stopped := either(tt.stopped == "serve", serve, agent)
			stopped.signal(t, syscall.SIGTERM)
			time.Sleep(6 * time.Second)
			write(t, filepath.Join(dir, "finish"), "")

			awaitFile(t, filepath.Join(dir, "done"), "")
			if call != nil && call.wait(t) != exitOK {
				t.Errorf("the call has failed: %s", call.err)
			}
			if code := stopped.wait(t); code != exitOK {
				t.Errorf("the exit code is %d", code)
			}
		})
	}
}
