package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestPythonFunction runs examples/python-function, and calls its function.
func TestPythonFunction(t *testing.T) {
	long.Test(t)
	if _, err := exec.LookPath("python3"); err != nil {
		need.Missing(t, "python3", "python3")
	}
	dir, port := t.TempDir(), fmt.Sprint(ports.Reserve(t))
	kith := filepath.Join(dir, "kith")
	script := save(t, dir, "add.py", readFile(t, root+"/examples/python-function/add.py"))
	run(t, root, nil, "go", "build", "-o", kith, "./cmd/kith")
	env := []string{"KITH_API=http://127.0.0.1:" + port, "PEERS_PATH=", "STATE_DIRECTORY=" + t.TempDir()}
	agent := start(t, dir, env, kith, "agent", "--standalone", "--http", "127.0.0.1:"+port)
	wait.Until(t, "the agent listens", func() bool { return agent.contains("127.0.0.1:" + port) })
	function := start(t, dir, env, "python3", script)
	wait.Until(t, "the function is offered", func() bool { return strings.Contains(run(t, dir, env, kith, "functions"), "add") })
	if err := exec.Command(kith, "call", "--api", "127.0.0.1:"+port, "add", "no numbers").Run(); err == nil {
		t.Error("a wrong argument is no error")
	}
	for range 2 { // the program still runs
		if sum := run(t, dir, env, kith, "call", "add", "[1, 2, 3]"); sum != "6" {
			t.Errorf("the sum is %q", sum)
		}
	}

	if err := agent.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if function.AwaitExit(t) == 0 {
		t.Error("the exit status is 0 after the agent has stopped")
	}
}

// TestPythonSocketClient runs examples/socket-client, which calls a function.
func TestPythonSocketClient(t *testing.T) {
	long.Test(t)
	if _, err := exec.LookPath("python3"); err != nil {
		need.Missing(t, "python3", "python3")
	}
	dir, err := os.MkdirTemp("", "kith") // sockets need short names
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	port, kith := fmt.Sprint(ports.Reserve(t)), filepath.Join(dir, "kith")
	run(t, root, nil, "go", "build", "-o", kith, "./cmd/kith")
	env := []string{"KITH_API=http://127.0.0.1:" + port, "PEERS_PATH=", "STATE_DIRECTORY=" + t.TempDir()}
	agent := start(t, dir, env, kith, "agent", "--standalone", "--name", "alpha", "--http", "127.0.0.1:"+port, "--socket-dir", dir+"/run")
	wait.Until(t, "the agent listens", func() bool { return agent.contains("127.0.0.1:" + port) })
	start(t, dir, env, kith, "serve", "CPUInfo", "echo", `[{"processor": 0, "mhz": 2600}]`)
	wait.Until(t, "the function has a socket", func() bool {
		_, err := os.Stat(dir + "/run/CPUInfo/50-alpha.sock")
		return err == nil
	})
	program := readFile(t, root+"/examples/socket-client/client.py")
	var want strings.Builder
	for line := range strings.Lines(program) {
		if _, result, ok := strings.Cut(line, "   # {"); ok { // what the line prints
			want.WriteString("{" + result)
		}
	}
	if got := run(t, dir, env, "python3", "-c", strings.ReplaceAll(program, "/run/kith", dir+"/run")); got != want.String() || got == "" {
		t.Errorf("the program prints\n%s, want\n%s", got, &want)
	}
}
