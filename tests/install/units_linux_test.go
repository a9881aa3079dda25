package install

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
)

// helpUnit returns the unit in the help of a command, as its source file has it.
func helpUnit(t *testing.T, command string) string {
	source := readFile(t, checkout(t), "cmd/kith", command+".go")
	unit := regexp.MustCompile("(?s)\n(  \\[(?:Unit|Service)\\]\n.*?)`").FindStringSubmatch(source)[1]
	return regexp.MustCompile(`(?m)^  `).ReplaceAllString(unit, "") + "\n"
}

// TestUnitExposure keeps the scores of "systemd-analyze security" from rising. A limit is ten times
// the score.
func TestUnitExposure(t *testing.T) {
	need.Program(t, "systemd-analyze", "systemd")
	guide := readFile(t, checkout(t), "docs/deploy.md")

	for name, tc := range map[string]struct {
		unit  string
		limit int
	}{
		"kith":    {readFile(t, checkout(t), "examples/deploy/kith.service"), 15},
		"shop":    {regexp.MustCompile("(?s)```ini\n(.*?)```").FindStringSubmatch(guide)[1], 29},
		"address": {helpUnit(t, "run"), 45},
	} {
		t.Run(name, func(t *testing.T) {
			sh := newShell(t, t.TempDir())
			must(t, os.WriteFile(filepath.Join(sh.dir, name+".service"), []byte(tc.unit), 0o644))
			sh.run("systemd-analyze", "security", "--offline=true", fmt.Sprint("--threshold=", tc.limit), "./"+name+".service")
		})
	}
}

// TestUnits runs the units of docs/deploy.md and of the command's help on machines with a real
// systemd. Each part continues with the machines of the last.
func TestUnits(t *testing.T) {
	long.Test(t)
	guide, files := buildGuide(t)
	s := newSite(t, files)
	s.follow(guide, "2. Install it", "A file in /etc")

	// With these limits, a missing message kills within the test. So does a privileged system call.
	for _, name := range replicaNames {
		s.machines[name].writeUnit("shop.service.d/strict.conf",
			"[Service]\nTimeoutStartSec=5\nTimeoutStopSec=5\nWatchdogSec=10\nSystemCallErrorNumber=kill\n")
	}

	s.startApart()
	s.rollOutBrokenKeys()
	s.moveAddress()
	s.stopWaitingLock()
}

func (s system) writeUnit(name, text string) {
	s.t.Helper()
	s.run("install -D -m 644 /dev/stdin /etc/systemd/system/" + name + " <<'END'\n" + text + "END\nsystemctl daemon-reload")
}

func shopProperty(name string) string { return "systemctl show shop --value --property " + name }

func (s site) startApart() {
	s.t.Log("the first machine starts long before the others")
	alpha := s.machines["alpha"]
	alpha.run("systemctl start shop; sleep 12")
	wantText(s.t, "the status", alpha.run(shopProperty("StatusText")), "the cluster is not complete yet")

	s.machines["bravo"].run("systemctl start shop")
	s.machines["charlie"].run(`systemctl start shop; kith set motd "good morning"`)
	s.checkCluster()
	alpha.want(shopProperty("NRestarts"), "0")
}

func (s site) rollOutBrokenKeys() {
	alpha := s.machines["alpha"]

	s.t.Log("the key is missing")
	if _, err := alpha.try("mv /etc/shop.key .; systemctl restart shop"); err == nil {
		s.t.Error("the restart has succeeded")
	}
	alpha.await("systemctl status shop | grep 'Status: .cannot start: .*shop.key'")

	s.t.Log("the key is valid, but wrong")
	alpha.run(`systemctl stop shop; kith keygen --output other.key; install -m 440 -g shop other.key /etc/shop.key
		status=0; timeout 12 systemctl restart shop || status=$?; test $status = 124`)
	alpha.want(shopProperty("ActiveState")+"; "+shopProperty("NRestarts"), "activating\n0")
	wantText(s.t, "the status", alpha.run(shopProperty("StatusText")), "cluster key")

	s.t.Log("the key is right again")
	alpha.run("mv shop.key /etc; timeout 60 systemctl restart shop; kith get motd")
}

func (s site) moveAddress() {
	const holds = "ip address | grep 10.0.0.100"
	alpha, bravo := s.machines["alpha"], s.machines["bravo"]
	unit := strings.ReplaceAll(helpUnit(s.t, "run"), "/usr/bin/", "/usr/local/bin/")
	for _, m := range []system{alpha, bravo} {
		m.writeUnit("address.service", unit)
		m.run("systemctl start address")
		m.await("kith members address | grep $(hostname)")
	}
	alpha.await(holds)

	s.t.Log("kith run is killed, and not restarted")
	alpha.writeUnit("address.service.d/once.conf", "[Service]\nRestart=no\n")
	alpha.run("systemctl kill --signal KILL --kill-whom main address")
	bravo.await(holds)
	alpha.run("! " + holds)
	alpha.run("systemctl start address")

	s.t.Log("kith run is killed in a unit without ExecStopPost")
	bravo.writeUnit("address.service.d/plain.conf", "[Service]\nExecStopPost=\n")
	alpha.await("kith members address | grep alpha")
	bravo.run("systemctl kill --signal KILL --kill-whom main address")
	alpha.await(holds)
	bravo.await("! " + holds)
}

func (s site) stopWaitingLock() {
	unit := strings.NewReplacer("/usr/bin/", "/usr/local/bin/", "/usr/local/bin/report", "sleep infinity").Replace(helpUnit(s.t, "lock"))
	for _, name := range []string{"alpha", "bravo"} {
		s.machines[name].writeUnit("report.service", unit)
		s.machines[name].run("systemctl start report")
		s.machines[name].await("kith explain lock report | grep " + name)
	}

	s.t.Log("the waiter of a lock is stopped, and then its holder")
	for _, name := range []string{"bravo", "alpha"} {
		s.machines[name].want("systemctl stop report; systemctl show report --value --property ActiveState", "inactive")
	}
}
