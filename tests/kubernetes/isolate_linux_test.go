package kubernetes

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/testutil/process"
)

// workVariable names the directory of the test. It is set only inside the namespaces.
const workVariable = "KITH_KUBERNETES_WORK"

// inNamespaces makes a command process 1 of new namespaces. When it ends, so do all its processes,
// mounts and links.
func inNamespaces(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
	}
}

// isolate runs the test again inside namespaces, and checks that the machine is as before.
func isolate(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root")
	}
	programs, image := absolute(t, *programsFlag), absolute(t, *imageFlag)
	work := t.TempDir()

	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", work, "./testdata/workload", root+"/examples/counter", root+"/cmd/kith")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	process.Run(t, build)

	self, err := os.Executable()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "testdata/control", self, "-test.v", "-test.run=^TestKubernetes$",
		"-test.timeout="+flag.Lookup("test.timeout").Value.String(), "-programs="+programs, "-image="+image, "-steps="+*stepsFlag)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = []string{
		workVariable + "=" + work,
		"HOME=" + work,
		"KUBECONFIG=" + filepath.Join(work, "kubeconfig"),
		"PROGRAMS=" + programs,
		fmt.Sprintf("PATH=%s:%[2]s/conda/bin:%[2]s/debian/usr/bin:%[2]s/debian/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin",
			filepath.Dir(helmPath(t)), programs),
	}
	inNamespaces(cmd)

	before := machineState(t, work)
	if err := process.Start(t, cmd).Wait(); err != nil {
		t.Errorf("inside the namespaces: %v; the logs are in %s", err, keepLogs(t, work))
	}
	if after := machineState(t, work); !slices.Equal(before, after) {
		t.Errorf("the machine has changed from\n%q\nto\n%q", before, after)
	}
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	must(t, err)
	_, err = os.Stat(path)
	must(t, err)
	return path
}

// machineState describes what Kubernetes would change: sysctls, cgroups and mounts.
func machineState(t *testing.T, work string) (state []string) {
	for _, name := range []string{
		"vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops", "kernel/hostname",
		"kernel/keys/root_maxkeys", "net/ipv4/ip_forward", "net/netfilter/nf_conntrack_max",
	} {
		value, _ := os.ReadFile("/proc/sys/" + name) // not all kernels have all
		state = append(state, name+"="+string(value))
	}

	for _, pattern := range []string{"kube*", "*/kube*", "k8s*", "*/k8s*"} {
		cgroups, _ := filepath.Glob("/sys/fs/cgroup/" + pattern) // the pattern is valid
		state = append(state, cgroups...)
	}

	for mount := range strings.Lines(readFile(t, "/proc/self/mountinfo")) {
		if target := strings.Fields(mount)[4]; strings.Contains(mount, work) || isGuarded(target) || target == "/" {
			state = append(state, mount)
		}
	}
	return state
}

func isGuarded(path string) bool {
	return strings.HasPrefix(path, "/sys") || strings.HasPrefix(path, "/proc/sys")
}

// checkIsolation ends the test unless the machine's settings are read-only, and no link leads out.
func checkIsolation(t *testing.T) {
	cgroups, _ := filepath.Glob("/sys/fs/cgroup/*") // the pattern is valid
	for _, path := range append(cgroups, "/sys", "/sys/fs/cgroup", "/proc/sys/vm", "/proc/sys/kernel") {
		var stat unix.Statfs_t
		if err := unix.Statfs(path, &stat); err != nil || stat.Flags&unix.ST_RDONLY == 0 {
			t.Fatalf("%s is not read-only: %v", path, err)
		}
	}

	if routes := run(t, "ip", "route", "show"); strings.Count(routes, "\n") != 1 || !strings.HasPrefix(routes, "10.99.0.0/24 dev bridge") {
		t.Fatalf("the routes are\n%s", routes)
	}
}

// keepLogs copies the logs of Kubernetes and of the pods, and returns their directory.
func keepLogs(t *testing.T, work string) string {
	kept := filepath.Join(absolute(t, root), "bin", "kubernetes-logs")
	must(t, os.RemoveAll(kept))
	must(t, os.MkdirAll(kept, 0o755))

	must(t, fs.WalkDir(os.DirFS(work), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || filepath.Ext(path) != ".log" {
			return err
		}
		return os.WriteFile(filepath.Join(kept, strings.ReplaceAll(path, "/", "_")), []byte(readFile(t, filepath.Join(work, path))), 0o644)
	}))
	return kept
}
