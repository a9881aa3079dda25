package install

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// system is a real systemd in namespaces of its own; see testdata/boot. It ends with the test.
type system struct {
	t       *testing.T
	systemd *process.Process // the system crashes if you kill it
	pid     string           // of that process
	log     string           // the file with the output of systemd and of all units
}

// bootSystem ends the test unless it runs as root on a machine that allows namespaces and cgroups.
func bootSystem(t *testing.T) system {
	if out, err := exec.Command("unshare", "--mount", "--net", "--cgroup", "true").CombinedOutput(); err != nil {
		need.Unmet(t, "a system for the package needs root and namespaces: %v: %s", err, out)
	}
	cgroup := newCgroup(t)
	need.Program(t, "systemctl", "systemd")
	need.Program(t, "ip", "iproute2")

	log, err := os.OpenFile(filepath.Join(t.TempDir(), "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	defer log.Close()

	boot := exec.CommandContext(t.Context(), "unshare", "--mount", "--net", "--uts", "--ipc", "--cgroup",
		"testdata/boot", t.TempDir())
	boot.Stdout, boot.Stderr = log, log
	boot.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWPID,
		UseCgroupFD: true,
		CgroupFD:    int(cgroup.Fd()),
	}
	systemd := process.Start(t, boot)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the log of the system:\n%s", readFile(t, log.Name()))
		}
	})

	s := system{t, systemd, strconv.Itoa(systemd.PID()), log.Name()}
	wait.Until(t, "systemd runs", func() bool {
		if !systemd.Running() {
			t.Fatal("the system has ended")
		}

		// Until then, its root is that of this machine.
		name, _ := os.ReadFile(filepath.Join("/proc", s.pid, "comm"))
		return string(name) == "systemd\n"
	})
	s.await("systemctl is-active multi-user.target")
	return s
}

// newCgroup returns an empty cgroup below that of the test, which removes it at its end.
func newCgroup(t *testing.T) *os.File {
	mount := regexp.MustCompile(`(?m)^\S+ (\S+) cgroup2 `).FindStringSubmatch(readFile(t, "/proc/self/mounts"))
	own := regexp.MustCompile(`(?m)^0::(.*)$`).FindStringSubmatch(readFile(t, "/proc/self/cgroup"))
	if mount == nil || own == nil {
		need.Unmet(t, "a system for the package needs cgroups of version 2")
	}
	dir, err := os.MkdirTemp(filepath.Join(mount[1], own[1]), "kith-test-")
	if err != nil {
		need.Unmet(t, "a system for the package needs a cgroup: %v", err)
	}

	t.Cleanup(func() {
		var all []string
		must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				all = append(all, path)
			}
			return err
		}))
		for _, path := range slices.Backward(all) {
			wait.NoError(t, func() error { return os.Remove(path) })
		}
	})

	cgroup, err := os.Open(dir)
	must(t, err)
	t.Cleanup(func() { cgroup.Close() })
	return cgroup
}

// try runs a shell script as the system's root, and returns its output without surrounding space.
func (s system) try(script string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), "nsenter", "--target", s.pid, "--all", "sh", "-ec", "umask 022; cd; "+script)
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root"}

	out, err := cmd.CombinedOutput()
	if err != nil {
		err = errors.Join(errors.New(script), err, errors.New(string(out)))
	}
	return strings.TrimSpace(string(out)), err
}

// run is try, but ends the test if the script fails.
func (s system) run(script string) string {
	s.t.Helper()
	out, err := s.try(script)
	must(s.t, err)
	return out
}

// want runs a script, and compares its output.
func (s system) want(script, want string) {
	s.t.Helper()
	if got := s.run(script); got != want {
		s.t.Fatalf("%s: got %q, want %q", script, got, want)
	}
}

// await repeats a script until it succeeds.
func (s system) await(script string) {
	s.t.Helper()
	wait.NoError(s.t, func() error {
		_, err := s.try(script + " || { sleep 0.1; exit 1; }") // each attempt starts several processes
		return err
	})
}

// hostPath returns the test's path to a file of the system. A relative name is in root's home directory.
func (s system) hostPath(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join("/root", name)
	}
	return filepath.Join("/proc", s.pid, "root", name)
}

// upload copies a file to the home directory of the system's root.
func (s system) upload(path, name string) {
	s.t.Helper()
	must(s.t, os.WriteFile(s.hostPath(name), []byte(readFile(s.t, path)), 0o644))
}
