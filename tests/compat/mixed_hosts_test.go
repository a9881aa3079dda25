package compat

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// lanPrefix begins the addresses of a lan.
const lanPrefix = "10.9.1."

// lan is a network of hosts that can reach nothing else. Its own host has the bridge.
type lan struct {
	*host
	hosts int
}

// host is a machine with namespaces of its own, and with an empty /etc, /run and /var/lib.
type host struct {
	t       *testing.T
	dir     string // its home, with the directories etc and lib that it mounts
	address string
	pid     string   // of the process that keeps the namespaces
	env     []string // in addition to HOME and PATH
}

// newLAN skips the test where namespaces are not allowed.
func newLAN(t *testing.T) *lan {
	t.Helper()
	if output, err := exec.Command("unshare", "--mount", "--net", "true").CombinedOutput(); err != nil {
		t.Skipf("this test needs Linux, root and namespaces: %v: %s", err, output)
	}
	need.Program(t, "ip", "iproute2")

	l := &lan{host: startHost(t, lanPrefix+"254")}
	l.shell("ip link add lan up type bridge; ip address add %s/24 dev lan", l.address)
	return l
}

// add returns a new host with the next address.
func (l *lan) add() *host {
	l.hosts++
	h := startHost(l.t, fmt.Sprint(lanPrefix, l.hosts))
	l.shell("ip link add to%d up master lan type veth peer name eth0 netns %s", l.hosts, h.pid)
	h.shell("ip address add %s/24 dev eth0; ip link set eth0 up", h.address)
	return h
}

func startHost(t *testing.T, address string) *host {
	const script = `mkdir etc lib; ip link set lo up
		mount -t tmpfs tmpfs /run; mount --bind lib /var/lib; mount --bind etc /etc
		echo ready; exec sleep infinity`

	h := &host{t: t, dir: t.TempDir(), address: address}
	cmd := exec.Command("unshare", "--mount", "--net", "/bin/sh", "-ec", script)
	cmd.Dir, cmd.Env = h.dir, h.environment()

	keeper := process.Start(t, cmd)
	wait.Until(t, "the namespaces of "+address, func() bool { return keeper.Stdout.Contains("ready") || !keeper.Running() })
	if !keeper.Running() {
		t.Fatalf("the namespaces of %s: %s", address, &keeper.Stderr)
	}
	h.pid = strconv.Itoa(keeper.PID())
	return h
}

func (h *host) environment() []string {
	return append([]string{"HOME=" + h.dir, "PATH=" + binDir + ":/usr/sbin:/usr/bin:/sbin:/bin"}, h.env...)
}

// command returns a command that runs on the host, in its home.
func (h *host) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--target", h.pid, "--mount", "--net", "--wd", "--"}, args...)...)
	cmd.Env = h.environment()
	return cmd
}

// shell runs a script, which must succeed.
func (h *host) shell(format string, args ...any) {
	h.t.Helper()
	process.Run(h.t, h.command(h.t.Context(), "/bin/sh", "-ec", fmt.Sprintf(format, args...)))
}

// install writes a file to the host's /etc.
func (h *host) install(name, text string) {
	h.t.Helper()
	if err := os.WriteFile(filepath.Join(h.dir, "etc", name), []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
}
