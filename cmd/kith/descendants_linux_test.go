package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// loneAgent starts an agent, and returns the address of its API.
func loneAgent(t *testing.T) string {
	return launch(t, t.TempDir(), "agent", "--standalone", "--json", "--http", "127.0.0.1:0").ready(t).HTTP
}

// stepScript is a shell command that writes its process ID to a file, and keeps running.
func stepScript(file string) string { return `sh -c 'echo $$ > ` + file + `; exec sleep 600'` }

// awaitStep returns the process of a stepScript, which ends with the test.
func awaitStep(t *testing.T, dir, file string) int {
	pid := pidIn(t, filepath.Join(dir, file))
	if p, err := os.FindProcess(pid); err == nil {
		t.Cleanup(func() { p.Kill() })
	}
	return pid
}

// TestDescendants runs steps with timeout(1), which gives each a process group of its own.
func TestDescendants(t *testing.T) {
	long.Test(t)
	api := loneAgent(t)
	script := "exec >/dev/null 2>&1; echo $$ > script; trap 'exit 0' USR1; " +
		"setsid " + stepScript("daemon") + " & " +
		"(timeout 600 " + stepScript("orphan") + " &); " +
		"timeout 600 " + stepScript("step") + " & wait"

	for _, tt := range []struct{ command, end string }{
		{"lock", "exit"}, {"lock", "signal"}, {"lock", "revoke"},
		{"lock", "kill-watchdog"}, {"lock", "kill-holder"}, {"lock", "kill-script"},
		{"run", "signal"}, {"shards", "signal"}, {"shards", "kill-holder"},
		{"serve", "signal"}, {"serve", "kill-holder"},
	} {
		name := tt.command + "-" + tt.end
		t.Run(name, func(t *testing.T) {
			dir, args := t.TempDir(), []string{tt.command, name}
			switch tt.command {
			case "shards":
				args = []string{"shards", "run", name, "--count", "1"}
			case "serve":
				args = append(args, "--timeout", "0", "--grace", "0")
			}
			p := launch(t, dir, append(args, "--api", api, "--", "sh", "-c", script)...)
			if tt.command == "serve" {
				wait.Until(t, "kith serves", func() bool { return p.err.String() != "" })
				launch(t, dir, "call", name, "body", "--api", api, "--timeout", "1m")
			}
			daemon, orphan, step := awaitStep(t, dir, "daemon"), awaitStep(t, dir, "orphan"), awaitStep(t, dir, "step")
			shell := pidIn(t, filepath.Join(dir, "script"))
			holder := parentOf(t, shell)
			cli(t, "set", name, "started", "--api", api).want(t, exitOK) // meanwhile the holder reports its job

			switch tt.end {
			case "exit":
				syscall.Kill(shell, syscall.SIGUSR1)
			case "signal":
				p.signal(t, syscall.SIGTERM)
			case "revoke":
				cli(t, "revoke", "lock", name, "--api", api).want(t, exitOK)
			case "kill-watchdog":
				p.signal(t, syscall.SIGKILL)
			case "kill-holder":
				syscall.Kill(holder, syscall.SIGKILL)
			case "kill-script":
				syscall.Kill(shell, syscall.SIGKILL)
			}
			p.wait(t)
			wait.Until(t, "the holder has ended", func() bool { return !alive(holder) })

			if stay := tt.end == "exit"; alive(step) != stay || alive(orphan) != stay || !alive(daemon) {
				t.Errorf("alive: step %v, orphan %v, daemon %v", alive(step), alive(orphan), alive(daemon))
			}
		})
	}

	t.Run("service of a start script", func(t *testing.T) {
		dir := t.TempDir()
		start := "timeout 600 " + stepScript("service") + " >/dev/null 2>&1 &"
		p := launch(t, dir, "run", "db", "--api", api, "--start", start, "--exec", stepScript("command"))
		service := awaitStep(t, dir, "service")
		awaitStep(t, dir, "command")

		p.signal(t, syscall.SIGTERM)
		if p.wait(t); !alive(service) {
			t.Error("the service was ended")
		}
	})

	t.Run("stop script of a nested kith", func(t *testing.T) {
		self, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		p := launch(t, dir, "serve", "outer", "--api", api, "--timeout", "0", "--grace", "0", "--",
			self, "run", "inner", "--exec", "trap '' TERM; "+stepScript("command"), "--stop", "echo $$ > stopped")
		wait.Until(t, "kith serves", func() bool { return p.err.String() != "" })
		launch(t, dir, "call", "outer", "body", "--api", api, "--timeout", "1m")
		command := awaitStep(t, dir, "command")

		p.signal(t, syscall.SIGTERM)
		if p.wait(t); alive(command) {
			t.Error("the inner command runs")
		}
		pidIn(t, filepath.Join(dir, "stopped"))
	})
}

// TestInheritedDescriptors: the job server of make uses the descriptors 3 and 4.
func TestInheritedDescriptors(t *testing.T) {
	dir := t.TempDir()
	out, err := os.Create(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()

	inherit := func(cmd *exec.Cmd) { cmd.ExtraFiles = []*os.File{out, out, nil, out} }
	p := launchWith(t, dir, inherit, "lock", "build", "--api", loneAgent(t), "--", "sh", "-c", "echo 3 >&3; echo 4 >&4; echo 6 >&6")
	if code, got := p.wait(t), read(t, out.Name()); code != exitOK || got != "3\n4\n6\n" {
		t.Errorf("the command has written %q, and ended with %d: %s", got, code, p.err)
	}
}
