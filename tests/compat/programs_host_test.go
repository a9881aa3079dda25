//go:build unix

package compat

import (
	"os/exec"
	"testing"

	"github.com/kith-go/kith/internal/testutil/need"
)

// hostPrefix begins the names of the programs that run on a host of their own.
const hostPrefix = "TestHost"

const hostScript = `
export PATH=/usr/sbin:/usr/bin:/sbin:/bin PROGRAMS_HOST=10.9.0.1
ip link set lo up
ip link add lan type bridge
ip address add $PROGRAMS_HOST/24 dev lan
ip link set lan up
mount -t tmpfs -o mode=755 tmpfs /etc
exec "$@"`

// onHost returns a command line that runs args in new namespaces, with an empty /etc and an address
// other than loopback. It skips the test where that is not allowed.
func onHost(t *testing.T, args []string) []string {
	t.Helper()
	if output, err := exec.Command("unshare", "--mount", "--net", "true").CombinedOutput(); err != nil {
		t.Skipf("this program needs Linux, root and namespaces: %v: %s", err, output)
	}
	need.Program(t, "ip", "iproute2")

	return append([]string{"unshare", "--mount", "--net", "/bin/sh", "-ec", hostScript, "sh"}, args...)
}
