package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// zombies counts the zombie children of a process.
func zombies(t *testing.T, parent int) (n int) {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range stats {
		text, _ := os.ReadFile(path)
		if strings.Contains(string(text), fmt.Sprintf(") Z %d ", parent)) {
			n++
		}
	}
	return n
}

// TestReapsOrphansAsPID1 checks that kith reaps orphans when it is process 1 of a container.
func TestReapsOrphansAsPID1(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can make a process the first of its namespace")
	}
	kithWith, api, dir := startAgentForLocks(t)
	lines := func(file string) int {
		text, _ := os.ReadFile(filepath.Join(dir, file))
		return strings.Count(string(text), "\n")
	}

	kithWith("set", "k", "0").want(t, exitOK)
	p := launchWith(t, dir, func(cmd *exec.Cmd) {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWPID
		cmd.Env = append(cmd.Env, "KITH_API="+api, "D="+dir)
	}, "sync", "k", "--exec", `( ( sleep 0.05; echo >> $D/orphans ) & ); echo >> $D/runs`)
	for i := range 3 {
		wait.Until(t, "the command has run", func() bool { return lines("runs") > i })
		kithWith("set", "k", fmt.Sprint(i+1)).want(t, exitOK)
	}
	wait.Until(t, "four orphans have ended", func() bool { return lines("orphans") == 4 })
	wait.Until(t, "there are no zombies", func() bool { return zombies(t, p.PID()) == 0 })
	p.signal(t, syscall.SIGTERM)
	if code := p.wait(t); code != exitOK {
		t.Errorf("kith sync ends with %d", code)
	}
}
