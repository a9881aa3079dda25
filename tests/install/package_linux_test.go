package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// machine is a directory into which dpkg installs as if it were the root of a system, so that the
// test changes nothing else.
type machine struct {
	shell
	name string
}

func newMachine(t *testing.T, name string) machine {
	root := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(root, "var/lib/dpkg/updates"), 0o755))
	must(t, os.WriteFile(filepath.Join(root, "var/lib/dpkg/status"), nil, 0o644))

	return machine{shell{t, root, []string{
		"PATH=/usr/sbin:/usr/bin:/sbin:/bin",
		"HOME=" + root,
		"PEERS_PATH=" + filepath.Join(root, "etc/kith/peers.json"),
		"KITH_API=unix:" + filepath.Join(root, "var/lib/kith/http.sock"),
	}}, name}
}

func (m machine) dpkg(args ...string) {
	m.t.Helper()
	m.run("dpkg", slices.Concat([]string{
		"--root=" + m.dir, "--log=" + filepath.Join(m.dir, "dpkg.log"), "--force-not-root", "--force-script-chrootless",
	}, args)...)
}

func (m machine) kith(args ...string) string {
	m.t.Helper()
	return m.run("usr/bin/kith", args...)
}

// start runs the command of the installed unit until stop, which fails unless it ends well.
func (m machine) start() (stop func()) {
	unit := readFile(m.t, m.dir, "usr/lib/systemd/system/kith.service")
	line := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)[1]

	words := append(strings.Fields(line), "--name", m.name, "--http", "off") // the machines share an address
	for i, word := range words {
		if filepath.IsAbs(word) {
			words[i] = filepath.Join(m.dir, word)
		}
	}

	agent := process.Start(m.t, m.command(words[0], words[1:]...))
	return func() {
		must(m.t, agent.Signal(syscall.SIGTERM))
		must(m.t, agent.Wait())
	}
}

// testPackage installs the package on three machines, forms a cluster as docs/operations.md
// describes it, and removes the package.
func testPackage(t *testing.T, deb string) {
	need.Program(t, "dpkg", "dpkg")
	machines := []machine{newMachine(t, "alpha"), newMachine(t, "bravo"), newMachine(t, "charlie")}
	alpha := machines[0]

	for _, m := range machines {
		m.dpkg("--install", deb)
		alpha.kith("peers", "add", m.name, "--ip", "127.0.0.1", "--port", fmt.Sprint(ports.Reserve(t)), "--file", "etc/kith/peers.json")
	}
	for _, completion := range []string{"bash-completion/completions/kith", "zsh/vendor-completions/_kith", "fish/vendor_completions.d/kith.fish"} {
		wantText(t, completion, readFile(t, alpha.dir, "usr/share", completion), "__kith_")
	}

	alpha.kith("keygen", "--output", "etc/kith/key")
	for _, m := range machines[1:] {
		alpha.run("cp", "-p", "etc/kith/peers.json", "etc/kith/key", filepath.Join(m.dir, "etc/kith"))
	}
	var stops []func()
	for _, m := range machines {
		stops = append(stops, m.start())
	}

	wait.NoError(t, func() error { return alpha.command("usr/bin/kith", "set", "motd", "hello").Run() })
	for _, m := range machines {
		wait.Until(t, m.name+" has the key", func() bool {
			value, _ := m.command("usr/bin/kith", "get", "motd").Output()
			return string(value) == "hello"
		})
	}
	for _, stop := range stops {
		stop()
	}

	alpha.dpkg("--purge", "kith")
	for path, stays := range map[string]bool{"usr/bin/kith": false, "etc/kith/key": true, "var/lib/kith/identity.json": true} {
		if _, err := os.Stat(filepath.Join(alpha.dir, path)); errors.Is(err, fs.ErrNotExist) == stays {
			t.Errorf("after the purge, %s: %v", path, err)
		}
	}
}

// testLintian fails on each error and warning without an override, and on each override that is no
// longer needed. lintian also runs "man --warnings" on each manual page.
func testLintian(t *testing.T, deb string) {
	need.Program(t, "lintian", "lintian")
	sh := newShell(t, t.TempDir())

	// The check of spelling in programs is slow, and reports no warnings.
	found := sh.run("lintian", "--no-cfg", "--allow-root", "--display-info", "--fail-on", "error,warning",
		"--dont-check-part", "binaries/spelling", deb)
	if strings.Contains(found, "unused-override") {
		t.Error(found)
	}

	files := sh.run("dpkg-deb", "--contents", deb)
	for _, page := range []string{"man1/kith.1.gz", "man1/kith-peers-add.1.gz", "man7/kith-environment.7.gz"} {
		wantText(t, "the package", files, "./usr/share/man/"+page)
	}
}
