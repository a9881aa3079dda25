package web

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
)

// isolatedVariable is set in a test that has a network of its own. It names the programs' directory.
const isolatedVariable = "WEBAPP_TEST_PROGRAMS"

// inOwnNetwork starts t again in a network namespace, where it may change the firewall, and calls test
// there. The programs are built outside, where the module proxy is in reach.
func inOwnNetwork(t *testing.T, test func(programs string)) {
	if programs := os.Getenv(isolatedVariable); programs != "" {
		process.Run(t, exec.Command("ip", "link", "set", "lo", "up"))
		test(programs)
		return
	}

	for program, debianPackage := range map[string]string{"ip": "iproute2", "nft": "nftables", "haproxy": "haproxy", "chromium": "chromium"} {
		need.Program(t, program, debianPackage)
	}
	if _, err := process.Try(exec.Command("unshare", "--net", "true")); err != nil {
		need.Unmet(t, "cannot create a network namespace, which needs root: %v", err)
	}

	self := process.Self("-test.v", "-test.run", "^"+t.Name()+"$")
	cmd := exec.Command("unshare", append([]string{"--net", self.Path}, self.Args[1:]...)...)
	cmd.Env = append(os.Environ(), isolatedVariable+"="+buildWebapp(t))
	inner := process.Start(t, cmd)
	if inner.ExitCode() != 0 || !inner.Stdout.Contains("--- PASS: "+t.Name()) {
		t.FailNow() // package process logs the output
	}
	t.Log(inner.Stdout.String())
}

// cutOff drops all packets between a replica and the other nodes, until heal is called. haproxy still
// reaches the replica. All nodes dial from 127.0.0.1, so the replica's group ID marks its connections.
func (w *webapp) cutOff(r *webappReplica) (heal func()) {
	portsOf := func(replicas ...*webappReplica) string {
		var list []string
		for _, r := range replicas {
			list = append(list, fmt.Sprint(r.nodePort), fmt.Sprint(r.nodePort+ports.ControlOffset))
		}
		return "{" + strings.Join(list, ", ") + "}"
	}

	rules := fmt.Sprintf(`table ip cut {
	chain output {
		type filter hook output priority 0
		meta skgid %[1]d th dport %[2]s ct mark set 1
	}
	chain input {
		type filter hook input priority 0
		ct mark 1 drop
		th dport %[3]s drop
		th sport %[3]s drop
	}
}
`, r.nodePort, portsOf(w.replicas...), portsOf(r))
	process.Run(w.t, exec.Command("nft", "-f", w.save("cut.nft", rules)))
	return func() { process.Run(w.t, exec.Command("nft", "delete", "table", "ip", "cut")) }
}
