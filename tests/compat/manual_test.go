//go:build unix

package compat

import (
	"bufio"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// The programs in testdata/manual-0.13.0 are those of that release's README, tutorial and deploy
// guide. Users have copied them, so never edit them.

// TestOldReadmeProgram runs three replicas. Leadership passes on after SIGTERM and after a crash.
func TestOldReadmeProgram(t *testing.T) {
	long.Test(t)
	s := newShell(t)
	s.env = []string{"KITH_API="}
	buildMain(t, "manual-0.13.0/readme", *source, "hello")

	names := []string{"alpha", "bravo", "charlie"}
	for _, name := range names {
		s.addPeer(name)
	}
	replicas := make(map[string]*process.Process)
	start := func(names ...string) {
		for _, name := range names {
			replicas[name] = process.Start(t, s.command(t.Context(), "hello", name))
		}
		for _, name := range names {
			s.await("set", "started", name, "--node", name)
		}
		s.await("status", "--node", names[0])
	}
	awaitLeader := func() (leader string) {
		wait.Until(t, "a running replica leads", func() bool {
			for name, p := range replicas {
				if p.Running() && p.Stderr.Contains(name+" is the leader") {
					leader = name
				}
			}
			return leader != ""
		})
		return leader
	}

	start(names...)
	first := awaitLeader()
	sendSIGTERM(t, replicas[first])
	wantCleanExit(t, replicas[first])

	start(first)
	replicas[awaitLeader()].Kill()
	awaitLeader()
}

// TestOldTutorialProgram runs three replicas, kills the owner of a customer, and continues to count.
func TestOldTutorialProgram(t *testing.T) {
	long.Test(t)
	s := newShell(t)
	s.env = []string{"PEERS_PATH=" + filepath.Join(s.dir, "peers.json")}
	need.Program(t, "curl", "curl")
	buildMain(t, "manual-0.13.0/tutorial", *source, "tickets")

	for _, name := range nodes {
		s.addPeer(name)
	}
	replicas, addresses := make(map[string]*process.Process), make(map[string]string)
	for _, name := range nodes {
		addresses[name] = fmt.Sprint("127.0.0.1:", ports.Reserve(t))
		replicas[name] = process.Start(t, s.command(t.Context(), "tickets", "-name", name, "-http", addresses[name]))
	}
	ticket := func(via string) (number int, owner string) {
		t.Helper()
		poll(t, func() error {
			out, err := process.Try(exec.Command("curl", "--silent", "--fail", "--request", "POST", addresses[via]+"/acme"))
			_, _ = fmt.Sscanf(out, "ticket %d from %s", &number, &owner)
			return err
		})
		return number, owner
	}

	first, owner := ticket("alpha")
	if first != 1 || replicas[owner] == nil {
		t.Fatalf("the first ticket is %d, from %q", first, owner)
	}
	replicas[owner].Kill()
	survivor := nodes[(slices.Index(nodes, owner)+1)%len(nodes)]
	if second, _ := ticket(survivor); second != 2 {
		t.Errorf("after the kill of %s, the ticket is %d", owner, second)
	}

	test := append([]string{"-C", *source, "test", "-trimpath", "-vet=off"}, sourceFiles(t, "manual-0.13.0/tutorial")...)
	process.Run(t, exec.Command("go", test...))
}

// TestOldDeployProgram runs a replica from /etc/peers.json, on a host of its own. As the only entry,
// it needs KITH_STANDALONE=1 for its first start. At a stop it is unready but alive, and its state survives.
func TestOldDeployProgram(t *testing.T) {
	long.Test(t)
	s := newShell(t)
	need.Program(t, "curl", "curl")
	buildMain(t, "manual-0.13.0/deploy", *source, "shop")

	// This process keeps the host's namespaces.
	args := onHost(t, []string{"sh", "-ec", "mount -t tmpfs tmpfs /var/lib; echo booted; exec sleep infinity"})
	host := process.Start(t, exec.Command(args[0], args[1:]...))
	host.AwaitLine(t, "booted")
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command("nsenter", append([]string{"--target", fmt.Sprint(host.PID()), "--mount", "--net"}, args...)...)
		cmd.Env = []string{
			"PATH=" + binDir + ":/usr/bin:/bin", "HOME=" + s.dir, "STATE_DIRECTORY=/var/lib/shop",
			"PEERS_PATH=/etc/peers.json", "KITH_KEY_FILE=/etc/shop.key",
		}
		return cmd
	}
	await := func(want string, args ...string) {
		t.Helper()
		poll(t, func() error {
			out, err := process.Try(command(args...))
			if err == nil && !strings.Contains(out, want) {
				err = fmt.Errorf("%s prints %q, want %q", args, out, want)
			}
			return err
		})
	}
	probe := func(path, status string) {
		t.Helper()
		await(status, "curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", "10.9.0.1:2034"+path)
	}
	process.Run(t, command("kith", "keygen", "--output", "/etc/shop.key"))
	process.Run(t, command("kith", "peers", "add", "alpha", "--ip", "10.9.0.1", "--port", "6000", "--file", "/etc/peers.json"))

	waiting := process.Start(t, command(filepath.Join(binDir, "shop")))
	wait.Until(t, "the replica names the upgrade step", func() bool { return waiting.Stderr.Contains("KITH_STANDALONE=1") })
	probe("/readyz", "503")
	waiting.Kill()

	shop := process.Start(t, command("env", "KITH_STANDALONE=1", filepath.Join(binDir, "shop")))
	probe("/readyz", "200")
	await("", "kith", "set", "motd", "good morning")

	// The program has no work, so its stop would be over before the probes, unless a request delays it.
	request := beginRequest(t, fmt.Sprintf("/proc/%d/root/var/lib/shop/http.sock", host.PID()))
	sendSIGTERM(t, shop)
	probe("/readyz", "503")
	probe("/livez", "200")
	request.Close()
	wantCleanExit(t, shop)

	process.Start(t, command(filepath.Join(binDir, "shop")))
	await("good morning", "kith", "get", "motd")
}

// beginRequest sends a write without its body to the API at a unix socket. It returns when the API
// waits for the body. The request is in progress until the connection is closed.
func beginRequest(t *testing.T, socket string) net.Conn {
	t.Helper()
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })

	fmt.Fprint(conn, "PUT /data/unfinished HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n")
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "100 Continue") {
		t.Fatalf("the API answers %q, error %v", line, err)
	}
	return conn
}

func sendSIGTERM(t *testing.T, p *process.Process) {
	t.Helper()
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
}

func wantCleanExit(t *testing.T, p *process.Process) {
	t.Helper()
	if code := p.AwaitExit(t); code != 0 {
		t.Errorf("%s exits with code %d after SIGTERM", p, code)
	}
}
