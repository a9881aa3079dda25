//go:build linux

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

var (
	hostsFor    = flag.Duration("hosts.for", 30*time.Second, "how long TestHosts injects faults, for each seed")
	hostsSeed   = flag.Uint64("hosts.seed", 1, "the first `seed`, which determines the faults")
	hostsSeeds  = flag.Int("hosts.seeds", 1, "how many `n` seeds TestHosts runs")
	hostsNumber = flag.Int("hosts.n", 5, "how many `hosts` there are: 3 or 5")
	hostsOnce   = flag.Bool("hosts.once", false, "inject each fault once and alone, however long that takes")
	hostsFaults = flag.String("hosts.faults", "", "inject only the faults with these `names`, separated by commas; \"half\" is all half failures")
)

// isolate runs the test binary again, in the same process, with a network and mounts of its
// own, for all tests. Whatever ends the process, the kernel then removes all links, namespaces
// and mounts, and kills the nodes.
func isolate() error {
	for _, command := range []string{"ip", "tc", "nft", "ss", "mkfs.ext4", "mount", "findmnt", "fsfreeze"} {
		if _, err := exec.LookPath(command); err != nil {
			return fmt.Errorf("%w; on Debian: apt-get install iproute2 nftables e2fsprogs util-linux", err)
		}
	}
	runtime.LockOSThread() // the namespaces are those of one thread until exec
	if err := syscall.Unshare(syscall.CLONE_NEWNET | syscall.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create namespaces: %w", err)
	}
	err := errors.Join(
		syscall.Mount("", "/", "", syscall.MS_PRIVATE|syscall.MS_REC, ""),
		syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""), // for ip netns
	)
	if err != nil {
		return fmt.Errorf("mount: %w", err)
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return fmt.Errorf("mount disks: %w", err)
	}
	// Without an address of its own, the bridge would change it when ports come and go.
	const addBridge = "ip link set lo up && ip link add bridge address 02:00:00:00:00:01 type bridge && ip link set bridge up"
	if out, err := exec.Command("sh", "-c", addBridge).CombinedOutput(); err != nil {
		return fmt.Errorf("create a bridge: %w: %s", err, out)
	}
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(exe, os.Args, append(os.Environ(), isolated+"=yes"))
}
