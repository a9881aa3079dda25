//go:build unix

package supervise

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/boottime"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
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

// stubborn ignores SIGTERM, SIGINT and SIGHUP, and so does its child.
const stubborn = `trap '' TERM INT HUP; sh -c 'echo $$ > $D/grandchild; while :; do sleep 0.01; done' & echo $$ > $D/child; wait; while :; do sleep 0.01; done`

// gentle ends after SIGTERM.
const gentle = `trap 'echo asked >> $D/signals; exit 3' TERM; echo $$ > $D/child; while :; do sleep 0.01; done`

// startGroup starts a shell script in a process group of its own, with $D set to a new directory.
func startGroup(t *testing.T, script string) (group int, dir string) {
	t.Helper()
	dir = t.TempDir()
	cmd := shell(script)
	cmd.Env = append(os.Environ(), "D="+dir)
	return process.Start(t, cmd).PID(), dir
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
			if GroupAlive(group) {
				return []int{group}
			}
			return nil
		}
		end := termination{
			alive:  alone,
			clock:  clock,
			killAt: func() time.Duration { return killed },
			wait:   func() { time.Sleep(endPoll) },
			hangUp: true,
		}
		if !end.run() {
			t.Errorf("%s: some processes are still running", name)
		}
		if alive(child) || GroupAlive(group) {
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
	bash, err := exec.LookPath("bash") // sh may know only the descriptors up to 9
	if err != nil {
		need.Missing(t, "bash", "bash")
	}
	group, dir := startGroup(t, stubborn)
	child, grandchild := pidIn(t, filepath.Join(dir, "child")), pidIn(t, filepath.Join(dir, "grandchild"))
	holder := exec.Command(bash, "-c", fmt.Sprintf(`echo '{"groups":[%d],"left":%d,"grace":%d,"stop":"echo $X > %s/stopped","env":["X=1"],"client":"x"}' >&$KITH_WATCHDOG_FD; exec sleep 1000`,
		group, 200*time.Millisecond, 2*time.Second, dir))
	holder.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	const exitLost = 12
	var closed Session
	w, err := Watchdog{Note: t.Logf, CloseSession: func(s Session) { closed = s }, LostCode: exitLost}.startHolder(holder)
	if err != nil {
		t.Fatal(err)
	}
	if code, err := w.run(); code != exitLost || err == nil {
		t.Errorf("the watchdog ends with %d, %v", code, err)
	}
	if alive(child) || alive(grandchild) {
		t.Error("the job is still running")
	}
	if text, err := os.ReadFile(filepath.Join(dir, "stopped")); string(text) != "1\n" {
		t.Errorf("the stop script wrote %q, %v", text, err)
	}
	if closed.ID != "x" {
		t.Errorf("the session %q was closed, want x", closed.ID)
	}
}
