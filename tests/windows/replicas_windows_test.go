package windows

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

// laptop runs the programs of one user, whose profile is temporary.
type laptop struct {
	t        *testing.T
	programs string
	profile  string // also the working directory
	replicas map[string]*process.Process
}

func newLaptop(t *testing.T, names ...string) *laptop {
	l := &laptop{
		t:        t,
		programs: os.Getenv("KITH_TEST_PROGRAMS"),
		profile:  filepath.Join(t.TempDir(), "Zoë Doe"),
		replicas: make(map[string]*process.Process),
	}
	if l.programs == "" {
		t.Skip("KITH_TEST_PROGRAMS is not set; see the package's documentation")
	}

	var list peers.Peers
	for i, name := range names {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: "127.0.0.1", Port: ports.Reserve(t)})
	}
	if err := list.Dump(filepath.Join(l.profile, "peers.json")); err != nil {
		t.Fatal(err)
	}
	return l
}

func (l *laptop) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(l.programs, program+".exe"), args...)
	cmd.Dir = l.profile
	cmd.Env = []string{"USERPROFILE=" + l.profile, "TMP=" + filepath.Dir(l.profile), "KITH_STANDALONE=1"} // for a list of one
	return cmd
}

// start starts replicas, and waits until they serve their API.
func (l *laptop) start(names ...string) {
	l.t.Helper()
	for _, name := range names {
		l.replicas[name] = process.Start(l.t, l.command("hello", name))
	}
	for _, name := range names {
		l.awaitLog(name, "serving the HTTP API")
	}
}

func (l *laptop) kill(names ...string) {
	for _, name := range names {
		l.replicas[name].Kill()
		delete(l.replicas, name)
	}
}

func (l *laptop) awaitLog(name, text string) {
	l.t.Helper()
	wait.Until(l.t, name+" logs "+text, func() bool { return l.replicas[name].Stderr.Contains(text) })
}

func (l *laptop) awaitLeader() (leader string) {
	l.t.Helper()
	wait.Until(l.t, "a replica leads", func() bool {
		for name, replica := range l.replicas {
			if replica.Stderr.Contains(name + " is the leader\n") {
				leader = name
			}
		}
		return leader != ""
	})
	return leader
}

// kith runs the command with an input until it succeeds, and returns its output.
func (l *laptop) kith(input string, args ...string) (output string) {
	l.t.Helper()
	wait.NoError(l.t, func() (err error) {
		cmd := l.command("kith", args...)
		cmd.Stdin = strings.NewReader(input)
		output, err = process.Try(cmd)
		return err
	})
	return output
}

func (l *laptop) expect(want string, args ...string) {
	l.t.Helper()
	if got := l.kith("", args...); !strings.Contains(got, want) {
		l.t.Fatalf("kith %s prints %q, want %q", strings.Join(args, " "), got, want)
	}
}

func TestReplicasAreKilledAndCatchUp(t *testing.T) {
	names := []string{"alpha", "bravo", "charlie"}
	l := newLaptop(t, names...)
	l.start(names...)
	first := l.awaitLeader()
	for _, name := range names {
		l.expect(name, "status", "--node", name)
	}

	// The others write more than their logs keep.
	l.kill(first)
	second := l.awaitLeader()
	for range 50 {
		l.kith(strings.Repeat("x", 1_000_000), "set", "ballast", "--node", second)
	}
	l.kith("", "set", "color", "green", "--node", second)

	l.start(first)
	l.awaitLog(first, "installed a snapshot")
	l.expect("green", "get", "color", "--node", first)

	l.kill(names...)
	l.start(names...)
	l.awaitLeader()
	for _, name := range names {
		l.expect("green", "get", "color", "--node", name)
	}
}

func TestBackupAndRepair(t *testing.T) {
	l := newLaptop(t, "alpha")
	l.start("alpha")
	l.kith("", "set", "color", "green", "--node", "alpha")
	l.expect("http://127.0.0.1:", "ui", "--node", "alpha")
	l.kith("", "backup", "hello.backup", "--node", "alpha")
	l.kill("alpha")

	l.kith("", "restore", "hello.backup", "--dir", "restored", "--name", "alpha", "--yes")
	l.kith("", "recover", "--dir", "restored", "--yes")

	api := ports.Addr(t)
	process.Start(t, l.command("kith", "agent", "--name", "alpha", "--dir", "restored", "--http", api))
	l.expect("green", "get", "color", "--api", api)
}

func TestPortInUse(t *testing.T) {
	l := newLaptop(t, "alpha")
	l.start("alpha")

	twin := process.Start(t, l.command("kith", "agent", "--name", "alpha", "--dir", "twin", "--http", "off"))
	if code := twin.AwaitExit(t); code == 0 || !twin.Stderr.Contains("a server or an outgoing connection") {
		t.Errorf("exit code %d, want an error that explains the port in use", code)
	}
}
