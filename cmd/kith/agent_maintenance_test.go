package main

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// While an agent is in maintenance, commands can change its directory, and probes leave it alone.
func TestAgentInMaintenance(t *testing.T) {
	long.Test(t)
	t.Parallel()
	needSignals(t)

	dir, health := t.TempDir(), ports.Addr(t)
	state, backup := filepath.Join(dir, "state"), filepath.Join(dir, "backup")
	args := []string{"agent", "--json", "--standalone", "--name", "alpha", "--dir", state, "--http", "127.0.0.1:0", "--health", health}
	stop := func(p *program) {
		p.signal(t, syscall.SIGTERM)
		if code := p.wait(t); code != exitOK {
			t.Fatalf("exit code %d: %s", code, p.err)
		}
	}

	agent := launch(t, dir, args...)
	api := agent.ready(t).HTTP
	cli(t, "set", "motd", "before", "--api", api).want(t, exitOK)
	cli(t, "backup", backup, "--api", api).want(t, exitOK)
	cli(t, "set", "motd", "after", "--api", api).want(t, exitOK)
	cli(t, "reset", "--dir", state, "--yes").want(t, exitFailed, "in use")
	stop(agent)

	agent = launchWith(t, dir, func(c *exec.Cmd) { c.Env = append(c.Env, maintenanceVariable+"=restore") }, args...)
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/metrics": 503} {
		wait.NoError(t, func() error {
			resp, err := http.Get("http://" + health + path)
			if err != nil {
				return err
			}
			resp.Body.Close()
			if resp.StatusCode != want {
				return fmt.Errorf("%s: %s", path, resp.Status)
			}
			return nil
		})
	}

	restore := []string{"restore", backup, "--dir", state, "--name", "alpha", "--yes"}
	cli(t, "recover", "--dir", state, "--yes").want(t, exitOK, "first member")
	cli(t, "restore", dir, "--dir", state, "--name", "alpha").want(t, exitUsage, "is a directory", "\n  "+backup)
	cli(t, restore...).want(t, exitFailed, "not empty", "--replace")
	cli(t, "reset", "--dir", state).want(t, exitUsage, "nothing was changed")
	cli(t, "reset", "--dir", state, "--yes").want(t, exitOK, ".lost-")
	cli(t, "reset", "--dir", state, "--yes").want(t, exitFailed, "has no state")
	cli(t, append(restore, "--replace")...).want(t, exitOK, "first member")
	stop(agent)
	if log := agent.err.String(); !strings.Contains(log, "reason=restore") {
		t.Errorf("the log is %q", log)
	}

	agent = launch(t, dir, args...)
	cli(t, "get", "motd", "--api", agent.ready(t).HTTP).want(t, exitOK, "before")
	stop(agent)
}
