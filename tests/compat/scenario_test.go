package compat

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// The programs of testdata/ledger.
const earlierLedger, currentLedger = "ledger-previous", "ledger"

// machines are all hosts of a scenario. Their addresses follow this order.
var machines = []string{"alpha", "bravo", "charlie", "delta", "echo", "foxtrot"}

// A slip returns the list that a machine gets in place of today's, or "" for none.
type slip func(s *scenario, name string) string

var slips = map[string]slip{
	"no list":          func(*scenario, string) string { return "" },
	"yesterday's list": func(s *scenario, _ string) string { return s.listOf(s.former) },
	"wrong address": func(s *scenario, name string) string {
		if !slices.Contains(s.members, name) {
			name = s.members[0]
		}
		return strings.Replace(s.listOf(s.members), `"`+s.hosts[name].address+`"`, `"`+lanPrefix+`99"`, 1)
	},
}

// TestMixedScenario follows a service with an empty Config through its life, under load: an upgrade,
// the way back, growth, removals, a replacement and restores. At each step after the upgrade, one
// machine starts with a bad list. There are never two leaders, no acknowledged write is lost, and
// kith doctor passes after each correction.
func TestMixedScenario(t *testing.T) {
	buildPrevious(t)
	buildMain(t, "ledger", filepath.Join(binDir, previousProgram+".source"), earlierLedger)
	buildMain(t, "ledger", *source, currentLedger)
	buildMain(t, "replica", *source, currentReplica)

	for _, source := range []string{"file", "URL"} {
		for name, slip := range slips {
			t.Run(source+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := newScenario(t, source == "URL", slip)
				s.upgrade()
				s.grow()
				s.shrink()
				s.replace()
				s.restore("echo")
				s.restore("delta")

				s.endWrites()
				s.checkWrites()
				s.checkLeaders()
				s.checkEvents()
			})
		}
	}
}

// scenario is a service of testdata/ledger, with a browser.
type scenario struct {
	*service
	hasServer bool
	slip      slip
	browser   *process.Process

	members []string // in today's list
	former  []string // in yesterday's list
}

func newScenario(t *testing.T, hasServer bool, slip slip) *scenario {
	s := &scenario{service: newService(t, machines), hasServer: hasServer, slip: slip}
	browser := []string{currentLedger}
	for _, h := range s.hosts {
		browser = append(browser, h.address)
		if hasServer {
			h.env = []string{"PEERS_SYNC_URL=" + listURL, "PEERS_SYNC_APIKEY=" + listAPIKey}
		}
	}
	s.browser = process.Start(t, s.lan.command(context.Background(), browser...))

	s.members = nodes
	for _, name := range machines {
		s.give(name, s.listOf(s.members))
	}
	if hasServer {
		process.Start(t, s.lan.command(context.Background(), currentReplica, listAddress, "/etc/CLIENT", listAPIKey))
		s.await("alpha", "kith", "peers", "sync", "--output", "-")
	}
	return s
}

// upgrade forms the cluster on the earlier release, and rolls it forward, back, and forward again.
func (s *scenario) upgrade() {
	for _, name := range nodes {
		s.start(name, earlierLedger)
	}
	s.awaitWrites(nodes...)

	for _, program := range []string{currentLedger, earlierLedger, currentLedger} {
		s.t.Log("roll out", program)
		for _, name := range nodes {
			s.stop(name)
			s.start(name, program)
			s.awaitWrites(nodes...)
		}
	}
	s.awaitHealth()
}

// grow adds two machines by lists. First a member has the bad list, and then a new machine.
func (s *scenario) grow() {
	s.change("bravo", "alpha", "bravo", "charlie", "delta")
	s.start("delta", currentLedger)
	s.awaitWrites("alpha", "charlie", "delta")
	s.correct("bravo")

	s.change("echo", "alpha", "bravo", "charlie", "delta", "echo")
	s.awaitWrites(s.former...)
	s.correct("echo")
}

// shrink removes one machine by lists, and one with the command. That machine then returns with the bad list.
func (s *scenario) shrink() {
	s.change("bravo", "bravo", "charlie", "delta", "echo")
	s.awaitSlowly("alpha has been removed", func() bool {
		return !slices.ContainsFunc(s.consensusOf("delta").Members, func(m memberStatus) bool { return m.Name == "alpha" })
	})
	s.switchOff("alpha")
	s.correct("bravo")

	s.await("delta", "kith", "peers", "remove", "bravo")
	s.change("bravo", "charlie", "delta", "echo")
	s.awaitWrites(s.members...)
	s.switchOff("bravo")
	s.awaitHealth()
}

// replace gives the PID of a crashed machine to one with another name and address.
func (s *scenario) replace() {
	s.switchOff("charlie")
	s.change("foxtrot", "delta", "echo", "foxtrot")
	s.awaitWrites("delta", "echo")
	s.correct("foxtrot")
}

// restore empties all machines, and restores a backup on delta. One machine starts with the bad list.
func (s *scenario) restore(victim string) {
	s.t.Log("restore, with a slip on", victim)
	s.endWrites()
	s.await("delta", "kith", "backup", "before-"+victim)
	for _, name := range s.members {
		s.stop(name)
		delete(s.running, name)
		s.hosts[name].shell("rm -r /var/lib/kith")
	}
	s.hosts["delta"].shell("kith restore before-%s --dir /var/lib/kith/kith/delta --name delta --yes", victim)

	for _, name := range s.members {
		if name == victim {
			s.startWithSlip(name)
		} else {
			s.start(name, currentLedger)
		}
	}
	s.correct(victim)
}

// change gives a new list to all machines but the victim, which starts with the bad list.
func (s *scenario) change(victim string, members ...string) {
	s.t.Log("list", members, "with a slip on", victim)
	s.former, s.members = s.members, members
	for _, name := range machines {
		if name != victim {
			s.give(name, s.listOf(members))
		}
	}

	if s.running[victim] != nil {
		s.stop(victim)
	}
	s.startWithSlip(victim)
}

// startWithSlip starts a machine with the bad list, and gives it time to do harm. It may refuse to run.
func (s *scenario) startWithSlip(name string) {
	s.give(name, s.slip(s, name))
	s.start(name, currentLedger)

	if p := s.running[name]; p.EndsWithin(10 * time.Second) {
		if p.ExitCode() != 1 || len(p.Stdout.Lines()) > 0 {
			s.t.Fatalf("%s has ended with the code %d, or after some work: %s%s", name, p.ExitCode(), &p.Stdout, &p.Stderr)
		}
		s.t.Logf("%s does not start: %s", name, &p.Stderr)
		delete(s.running, name)
	}
}

// correct gives a machine today's list, and starts it only if it has refused to run.
func (s *scenario) correct(name string) {
	s.give(name, s.listOf(s.members))
	if s.running[name] == nil {
		s.start(name, currentLedger)
	}
	s.awaitWrites(s.members...)
	s.awaitHealth()
}

func (s *scenario) switchOff(name string) {
	if p := s.running[name]; p != nil {
		p.Kill()
		delete(s.running, name)
	}
}

// listOf returns a peers file.
func (s *scenario) listOf(names []string) string {
	pids := map[string]int{"alpha": 1, "bravo": 2, "charlie": 3, "delta": 4, "echo": 5, "foxtrot": 3}

	var entries []string
	for _, name := range names {
		entries = append(entries, fmt.Sprintf(`{"pid": %d, "name": %q, "ip_address": %q, "port": 6000}`, pids[name], name, s.hosts[name].address))
	}
	return `{"replicas": [` + strings.Join(entries, ",\n") + "]}\n"
}

// give replaces a machine's file, or the server's answer to that machine. An empty list removes it.
func (s *scenario) give(name, list string) {
	h, file := s.hosts[name], "peers.json"
	if s.hasServer {
		h, file = s.lan.host, h.address
	}

	if list != "" {
		h.install(file, list)
	} else if err := os.Remove(filepath.Join(h.dir, "etc", file)); err != nil {
		s.t.Fatal(err)
	}
}

// awaitWrites waits until the cluster has acknowledged further writes of these replicas.
func (s *scenario) awaitWrites(names ...string) {
	s.t.Helper()
	for _, name := range names {
		count := func() int { return strings.Count(s.running[name].Stdout.String(), "wrote ") }
		before := count()
		wait.Until(s.t, name+" writes", func() bool {
			time.Sleep(100 * time.Millisecond)
			s.checkRunning()
			return count() >= before+3
		})
	}
}

// awaitHealth waits until the listed machines are the members, and kith doctor passes on each.
func (s *scenario) awaitHealth() {
	s.t.Helper()
	for _, name := range s.members {
		s.await(name, "kith", "doctor")

		var got []string
		for _, m := range s.consensusOf(name).Members {
			got = append(got, m.Name)
		}
		if slices.Sort(got); !slices.Equal(got, s.members) {
			s.t.Fatalf("%s has the members %v, want %v", name, got, s.members)
		}
	}
}

// awaitSlowly waits for a change that the cluster delays by up to ten minutes. A new Raft leader
// begins that time again.
func (s *scenario) awaitSlowly(what string, ok func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(20*time.Minute + patience); !ok(); time.Sleep(2 * time.Second) {
		if time.Now().After(deadline) {
			s.t.Fatal("timed out waiting until", what)
		}
	}
}

// consensusOf returns a replica's view of the cluster, also if kith status reports a problem.
func (s *scenario) consensusOf(name string) consensusStatus {
	s.t.Helper()
	return decode[replicaStatus](s.t, s.await(name, "sh", "-c", "kith status --json || test $? = 3")).Consensus
}

// endWrites waits until no replica writes any more.
func (s *scenario) endWrites() {
	for _, p := range s.running {
		s.signal(p, syscall.SIGUSR1)
		p.AwaitLine(s.t, "idle")
	}
}
