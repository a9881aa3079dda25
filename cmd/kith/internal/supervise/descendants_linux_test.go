package supervise

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/wait"
)

func TestFindDescendants(t *testing.T) {
	d := descendants{marks: []string{"job"}}
	for _, step := range []struct {
		what    string
		session []processInfo
		want    map[int]bool
	}{
		{"a child", []processInfo{{21, 20, 20, "t", "", false}, {20, 10, 20, "t", "", false}, {10, 2, 10, "t", "", false}}, map[int]bool{20: true}},
		{"its parent has ended", []processInfo{{20, 1, 20, "t", "", false}, {21, 20, 20, "t", "", false}}, map[int]bool{20: false}},
		{"its ID is used again", []processInfo{{20, 1, 20, "later", "", false}}, nil},
		{"orphans of two jobs", []processInfo{{30, 1, 30, "t", "job", false}, {40, 1, 40, "t", "other", false}}, map[int]bool{30: false}},
		{"a nested holder", []processInfo{{50, 1, 50, "t", "job", true}, {60, 50, 60, "t", "inner", false}}, map[int]bool{60: true}},
	} {
		if d.update(step.session, []int{10}); !maps.Equal(d.groups, step.want) {
			t.Errorf("%s: the groups are %v, want %v", step.what, d.groups, step.want)
		}
	}
}

// TestStubbornDescendant: a step in its own group is killed, although it has no mark and ignores SIGTERM.
func TestStubbornDescendant(t *testing.T) {
	const script = `env -i timeout 600 sh -c 'trap "" TERM; echo $$ > step; exec sleep 600'; true`
	const limit = 100 * time.Millisecond
	pool, runner := NewPool(nil, Session{Left: anHour}, t.Errorf), NewRunner(nil)
	defer pool.Close()
	defer runner.Close()

	for name, run := range map[string]func(context.Context, *exec.Cmd){
		"pool":   func(ctx context.Context, cmd *exec.Cmd) { pool.Run(ctx, cmd, limit) },
		"runner": func(ctx context.Context, cmd *exec.Cmd) { runner.Run(ctx, cmd) },
		"shell":  func(_ context.Context, cmd *exec.Cmd) { RunShell(cmd) },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			cmd := shell(script)
			if name == "shell" {
				cmd = ShellCommand(ctx, script)
			}
			cmd.Dir, cmd.WaitDelay = t.TempDir(), limit

			ended := make(chan struct{})
			go func() {
				defer close(ended)
				run(ctx, cmd)
			}()
			step, _ := os.FindProcess(pidIn(t, filepath.Join(cmd.Dir, "step")))
			defer step.Kill()

			cancel()
			<-ended
			wait.Until(t, "the step has ended", func() bool { return !alive(step.Pid) })
		})
	}
}
