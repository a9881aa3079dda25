//go:build unix

package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/node/boottime"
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
	eventually(t, "there is a process ID in "+filepath.Base(file), func() bool {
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

// stubborn ignores SIGTERM, SIGINT and SIGHUP, and so does its child.
const stubborn = `trap '' TERM INT HUP; sh -c 'echo $$ > $D/grandchild; while :; do sleep 0.01; done' & echo $$ > $D/child; wait; while :; do sleep 0.01; done`

// gentle ends after SIGTERM.
const gentle = `trap 'echo asked >> $D/signals; exit 3' TERM; echo $$ > $D/child; while :; do sleep 0.01; done`

// startGroup starts a shell script in a process group of its own, with $D set to a new directory.
func startGroup(t *testing.T, script string) (group int, dir string) {
	t.Helper()
	needShell(t)
	dir = t.TempDir()
	cmd := shell(script)
	cmd.Env = append(os.Environ(), "D="+dir)
	ownGroup(cmd, false)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cmd.Wait()
	}()
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		<-ended
	})
	return cmd.Process.Pid, dir
}

// TestEndGroups checks that process groups get SIGTERM, and SIGKILL at the given time.
func TestEndGroups(t *testing.T) {
	clock := boottime.Clock()
	for name, script := range map[string]string{"gentle": gentle, "stubborn": stubborn} {
		group, dir := startGroup(t, script)
		child := pidIn(t, filepath.Join(dir, "child"))
		killed := clock() + time.Hour
		if name == "stubborn" {
			pidIn(t, filepath.Join(dir, "grandchild"))
			killed = clock() + 500*time.Millisecond
		}
		alone := func() []int {
			if groupLives(group) {
				return []int{group}
			}
			return nil
		}
		if !endGroups(alone, clock, func() time.Duration { return killed }, func() { time.Sleep(endPoll) }) {
			t.Errorf("%s: some processes are still running", name)
		}
		if alive(child) || groupLives(group) {
			t.Errorf("%s: the group is still running", name)
		}
		if name == "stubborn" && clock() < killed {
			t.Error("the stubborn group was killed too early")
		}
	}
}

func TestKillTime(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct{ began, deadline, grace, want time.Duration }{
		{100 * s, 1000 * s, 4 * s, 110 * s}, // the session is far from its deadline
		{100 * s, 100 * s, 4 * s, 102 * s},
		{100 * s, 90 * s, 4 * s, 92 * s}, // at once
	} {
		if got := killTime(tt.began, tt.deadline, tt.grace); got != tt.want {
			t.Errorf("killTime(%v, %v, %v) = %v, want %v", tt.began, tt.deadline, tt.grace, got, tt.want)
		}
	}
}

// TestWatchdogKillsHungHolder checks that the watchdog kills a holder that stops reporting, ends its
// jobs and runs the stop script.
func TestWatchdogKillsHungHolder(t *testing.T) {
	group, dir := startGroup(t, stubborn)
	child, grandchild := pidIn(t, filepath.Join(dir, "child")), pidIn(t, filepath.Join(dir, "grandchild"))
	holder := shell(fmt.Sprintf(`echo '{"groups":[%d],"left":%d,"grace":%d,"stop":"echo $X > %s/stopped","env":["X=1"],"client":"x"}' >&3; exec sleep 1000`,
		group, 200*time.Millisecond, 2*time.Second, dir))
	holder.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	w, err := (&app{stdout: io.Discard, stderr: io.Discard}).startHolder(holder)
	if err != nil {
		t.Fatal(err)
	}
	if code, err := w.run(); code != exitLost || err == nil {
		t.Errorf("the watchdog ends with %d, %v", code, err)
	}
	if alive(child) || alive(grandchild) {
		t.Error("the job is still running")
	}
	awaitFile(t, filepath.Join(dir, "stopped"), "1\n")
}

// testHolderProcessKilled pauses and then kills the process that holds the lock. When it is paused, its
// watchdog resumes it, and it keeps the lock. When it is killed, its command ends, the stop script runs, and
// the next command starts before the session expires.
func testHolderProcessKilled(t *testing.T, c *agentCluster) {
	dir := t.TempDir()
	one := c.kith(t, dir, []string{"alpha"}, "run", "fails", "--name", "one", "--ttl", "5s", "--stop", "echo stopped > $D/stopped", "sh", "-c", stubbornJob)
	awaitJob(t, dir)
	holder := parentOf(t, pidIn(t, filepath.Join(dir, "one.child")))
	if holder == one.cmd.Process.Pid {
		t.Fatal("there is no watchdog")
	}
	syscall.Kill(holder, syscall.SIGSTOP)
	eventually(t, "the holder is resumed", func() bool {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", holder))
		return err == nil && !strings.Contains(string(text), ") T ")
	})
	time.Sleep(5 * time.Second) // longer than the session's TTL
	if !alive(pidIn(t, filepath.Join(dir, "one.child"))) {
		t.Fatalf("the command has ended: %s", &one.err)
	}
	two := c.kith(t, dir, []string{"bravo"}, "run", "fails", "--name", "two", "sh", "-c", nextJob)
	c.waits(t, "group", "fails", "two")
	syscall.Kill(holder, syscall.SIGKILL)
	if code := one.wait(t); code != exitLost || !strings.Contains(one.err.String(), "was killed") {
		t.Errorf("the code is %d: %s", code, &one.err)
	}
	awaitFile(t, filepath.Join(dir, "stopped"), "stopped\n")
	if code := two.wait(t); code != exitOK {
		t.Errorf("the next command ended with %d", code)
	}
	checkNoOverlap(t, dir)
}
