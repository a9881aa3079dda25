//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// A command that hangs is reported and ended, with a child that ignores SIGTERM. Then the next
// value arrives.
func TestSyncExecTimeout(t *testing.T) {
	long.Test(t)
	t.Parallel()
	needShell(t)
	api, node := keyAgent(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "conf")

	command := `if grep -q bad; then (trap '' TERM; echo $$ > ` + dir + `/pid; sleep 300) >/dev/null 2>&1 & wait; fi`
	put(t, node, "k", "bad")
	output, _ := startSync(t, api, "k", "-o", file, "--exec", command, "--exec-timeout", "3s")
	wait.Until(t, "the command hangs", func() bool {
		pid, _ := os.ReadFile(filepath.Join(dir, "pid"))
		return len(pid) > 0
	})

	put(t, node, "k", "good")
	awaitFile(t, file, "good")
	wait.Until(t, "its processes are gone", func() bool { return gone(t, dir) })
	for _, want := range []string{"has been running for", "was ended after --exec-timeout 3s; continuing"} {
		if !strings.Contains(output.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, output)
		}
	}

	cli(t, "sync", "k", "--once", "--exec", "sleep 300", "--exec-timeout", "50ms", "--api", api).want(t, exitFailed, "--exec-timeout")
	cli(t, "sync", "k", "-o", file, "--exec-timeout", "1s", "--api", api).want(t, exitUsage, "--exec")
}
