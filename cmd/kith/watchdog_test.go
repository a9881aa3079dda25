//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// alive reports whether there is a process that has not ended.
func alive(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return false
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || !strings.Contains(string(text), ") Z ")
}

// pidIn waits for a process ID in the file.
func pidIn(t *testing.T, file string) (pid int) {
	t.Helper()
	wait.Until(t, "there is a process ID in "+filepath.Base(file), func() bool {
		text, _ := os.ReadFile(file)
		var err error
		pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
		return err == nil && strings.HasSuffix(string(text), "\n")
	})
	return pid
}

func parentOf(t *testing.T, pid int) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Skip("this system has no /proc")
	}
	fields := strings.Fields(string(text)[strings.LastIndex(string(text), ")")+1:])
	parent, err := strconv.Atoi(fields[1])
	if err != nil {
		t.Fatal(err)
	}
	return parent
}

// gentle ends after SIGTERM.
const gentle = `trap 'echo asked >> $D/signals; exit 3' TERM; echo $$ > $D/child; while :; do sleep 0.01; done`

// testHolderProcessKilled pauses and then kills the process that holds the lock. When it is paused, its
// watchdog resumes it, and it keeps the lock. When it is killed, its command ends, the stop script runs, and
// the next command starts before the session expires.
func testHolderProcessKilled(t *testing.T, c *agentCluster) {
	long.Test(t)
	dir := t.TempDir()
	one := c.kith(t, dir, []string{"alpha"}, "run", "fails", "--name", "one", "--ttl", "5s", "--stop", "echo stopped > $D/stopped", "sh", "-c", stubbornJob)
	awaitJob(t, dir)
	holder := parentOf(t, pidIn(t, filepath.Join(dir, "one.child")))
	if holder == one.PID() {
		t.Fatal("there is no watchdog")
	}
	syscall.Kill(holder, syscall.SIGSTOP)
	wait.Until(t, "the holder is resumed", func() bool {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", holder))
		return err == nil && !strings.Contains(string(text), ") T ")
	})
	time.Sleep(5 * time.Second) // longer than the session's TTL
	if !alive(pidIn(t, filepath.Join(dir, "one.child"))) {
		t.Fatalf("the command has ended: %s", one.err)
	}
	two := c.kith(t, dir, []string{"bravo"}, "run", "fails", "--name", "two", "sh", "-c", nextJob)
	c.waits(t, "group", "fails", "two")
	syscall.Kill(holder, syscall.SIGKILL)
	if code := one.wait(t); code != exitLost || !strings.Contains(one.err.String(), "was killed") {
		t.Errorf("the code is %d: %s", code, one.err)
	}
	if strings.Contains(one.err.String(), "cannot be killed") {
		t.Errorf("the watchdog did not notice the end of the jobs: %s", one.err)
	}
	awaitFile(t, filepath.Join(dir, "stopped"), "stopped\n")
	if code := two.wait(t); code != exitOK {
		t.Errorf("the next command ended with %d", code)
	}
	checkNoOverlap(t, dir)
}
