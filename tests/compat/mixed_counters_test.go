package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
)

// lastWithoutCounters is the commit of release 0.9.0.
const lastWithoutCounters = "16aea67c"

// testMixedCounters takes a new cluster back to 0.9.0, and upgrades it again. Only then does an Add
// succeed, and end the way back.
func testMixedCounters(t *testing.T) {
	if !previousIncludes(lastWithoutCounters) || !isAncestor(*previous, lastWithoutCounters) {
		t.Skip("this test is about release 0.9.0")
	}

	f := newFleet(t)
	f.observers["web"] = fmt.Sprint("127.0.0.1:", ports.Reserve(t))
	all := []string{"alpha", "bravo", "charlie", "web"}
	for _, name := range all {
		f.startNode("kith", name)
	}
	f.await("set", "n", "40", "--ttl", "1h")
	replace := func(program, name, value string) {
		f.stop[name]()
		f.startNode(program, name)
		f.awaitOutput(value, "kith", "get", "n", "--api", f.address(name))
	}

	replace(previousProgram, "charlie", "40")
	f.checkAddFails("charlie", "counters need kith 0.10.0 or later")
	for _, leader := range []string{"charlie", "alpha"} {
		f.await("transfer-leader", leader)
		for _, via := range []string{"alpha", "bravo", "web"} {
			f.checkAddFails(via, "charlie runs a release that supports only level 5")
		}
	}
	if err := f.restoreWithPrevious("40"); err != nil {
		t.Errorf("a backup before the first Add: %v", err)
	}

	for _, name := range []string{"web", "alpha", "bravo"} {
		replace(previousProgram, name, "40")
	}
	for _, name := range nodes {
		replace("kith", name, "40")
	}
	f.checkAddFails("bravo", "the observer web runs a release that supports only level 5")

	replace("kith", "web", "40")
	poll(t, func() error { // the former observer is registered until its session ends
		_, err := f.try("kith", "add", "n", "0", "--api", f.address("web"))
		return err
	})
	f.kith("add", "n", "2")
	f.awaitOutput("42", previousProgram, "get", "n")

	if err := f.restoreWithPrevious("42"); !strings.Contains(fmt.Sprint(err), "feature level 6") {
		t.Errorf("a backup after the first Add: %v", err)
	}
	f.stop["charlie"]()
	f.checkTooOld("--name", "charlie", "--dir", "charlie")
	f.checkTooOld("--name", "charlie", "--dir", "empty")
	f.checkTooOld("--name", "late", "--observer", "--port", fmt.Sprint(ports.Reserve(t)))
	replace("kith", "charlie", "42")
}

// checkAddFails checks that a node refuses an Add for this reason, alone and in a transaction.
func (f *fleet) checkAddFails(via, reason string) {
	f.t.Helper()
	poll(f.t, func() error { // the reason may differ while nodes connect
		out, err := f.try("kith", "add", "n", "--at-most", "100", "--api", f.address(via))
		if err == nil {
			f.t.Fatalf("an Add at %s has returned %s", via, out)
		}

		for _, text := range []string{err.Error(), f.txn(via, `{"else": [{"add": "n", "delta": 1}]}`)} {
			if !strings.Contains(text, reason) || !strings.Contains(text, "not done") {
				return fmt.Errorf("an Add at %s: %s; want %s", via, text, reason)
			}
		}
		return nil
	})
}

// restoreWithPrevious restores a backup from alpha with the earlier release, as another cluster, in
// which the key n must have this value. It returns the error of the restore.
func (f *fleet) restoreWithPrevious(value string) error {
	f.t.Helper()
	other := newShell(f.t)
	other.kith("keygen", "--output", "key")
	other.addPeer("alpha")
	other.kith("backup", "backup", "--api", f.address("alpha"))

	node := []string{"--name", "alpha", "--dir", "alpha"}
	if _, err := other.try(previousProgram, append([]string{"restore", "backup", "--yes"}, node...)...); err != nil {
		return err
	}

	defer other.startProgram(previousProgram, append([]string{"agent", "--peers", "peers.json", "--http", "off"}, node...)...)()
	if got := other.await("get", "n"); got != value {
		f.t.Errorf("the restored value is %q, want %q", got, value)
	}
	return nil
}

// checkTooOld checks that an agent of the earlier release learns that it cannot take part.
func (f *fleet) checkTooOld(args ...string) {
	f.t.Helper()
	args = append([]string{"agent", "--peers", "peers.json", "--http", "off"}, args...)
	agent := process.Start(f.t, f.command(f.t.Context(), previousProgram, args...))
	defer agent.Kill()

	poll(f.t, func() error {
		if !agent.Stderr.Contains("level 6") {
			return fmt.Errorf("%q: %s", args, &agent.Stderr)
		}
		return nil
	})
}
