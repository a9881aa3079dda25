package power

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

var kithFlag = flag.String("kith", "", "absolute `path` of the kith command; without it, the tests are skipped")

// workVariable names the directory of a test. It is set only inside the namespaces.
const workVariable = "KITH_POWER_WORK"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inNamespaces gives a command a network and private mounts of its own.
func inNamespaces(cmd *exec.Cmd) *exec.Cmd {
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET}
	return cmd
}

// needDisks ends the test unless it was requested and can mount images.
func needDisks(t *testing.T) {
	t.Helper()
	if *kithFlag == "" {
		t.Skip(`left to "make test-power"`)
	}

	err := unix.Access("/dev/loop-control", unix.W_OK)
	if err == nil {
		err = inNamespaces(exec.Command("true")).Run()
	}
	if err != nil {
		need.Unmet(t, "power cuts need root, with loop devices and namespaces: %v", err)
	}

	need.Program(t, "ip", "iproute2")
	need.Program(t, "mkfs.ext4", "e2fsprogs")
	need.Program(t, "mkfs.xfs", "xfsprogs")
}

// isolate runs the test again in namespaces, and calls body there with a directory in memory.
// However that process ends, the kernel then removes its agents, mounts, loop devices and images.
func isolate(t *testing.T, body func(work string)) {
	if work := os.Getenv(workVariable); work != "" {
		process.Run(t, exec.Command("ip", "link", "set", "lo", "up"))
		must(t, unix.Mount("tmpfs", work, "tmpfs", 0, "mode=0700"))
		must(t, unix.Mount("tmpfs", "/var/lib", "tmpfs", 0, "")) // agents of root use /var/lib/kith despite --dir

		// Once the tmpfs is detached, only this second name identifies the images of the test.
		work = filepath.Join(work, filepath.Base(work))
		must(t, os.Mkdir(work, 0o700))
		body(work)
		return
	}

	t.Parallel()
	work, err := os.MkdirTemp("", "power") // t.TempDir is too long for unix sockets
	must(t, err)
	defer os.Remove(work)
	work, err = filepath.EvalSymlinks(work)
	must(t, err)

	cmd := inNamespaces(process.Self("-kith="+*kithFlag, "-test.v",
		"-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$"))
	if deadline, ok := t.Deadline(); ok { // it ends first, so that its output is shown
		cmd.Args = append(cmd.Args, fmt.Sprint("-test.timeout=", time.Until(deadline)*9/10))
	}
	cmd.Env = append(os.Environ(), workVariable+"="+work)
	p := process.Start(t, cmd)
	if err := p.Wait(); err != nil || !p.Stdout.Contains("--- PASS: "+t.Name()+" ") {
		t.Errorf("the test has not passed inside the namespaces: %v", cmd.ProcessState)
	} else {
		t.Log(&p.Stdout)
	}

	wait.Until(t, "the loop devices are released", func() bool { return !backsLoopDevice(filepath.Base(work)) })
}

// backsLoopDevice reports whether a loop device uses an image below a directory with that name.
func backsLoopDevice(name string) bool {
	return slices.ContainsFunc(glob("/sys/block/loop*/loop/backing_file"), func(path string) bool {
		image, _ := os.ReadFile(path) // fails if the device was just released
		return strings.Contains(string(image), "/"+name+"/")
	})
}

func glob(pattern string) []string {
	paths, _ := filepath.Glob(pattern) // the patterns are valid
	return paths
}
