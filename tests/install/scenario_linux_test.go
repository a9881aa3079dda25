package install

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/wait"
)

var previous = flag.String("previous", "", "the `commit` of the previous release, for TestScenario")

// hosts has the last byte of the address of each machine of a scenario.
var hosts = map[string]int{"alpha": 1, "bravo": 2, "charlie": 3, "delta": 4, "echo": 5, "foxtrot": 6}

// anyKith begins a command that finds the replica also with the previous release.
const anyKith = "STATE_DIRECTORY=/var/lib/shop kith "

// TestScenario follows testdata/orders through its life under systemd, while ZeroMQ clients keep it
// busy. There are never two primaries, and nothing that was acknowledged is lost.
func TestScenario(t *testing.T) {
	long.Test(t)
	if *previous == "" {
		t.Skip(`no previous release to begin with; use "make test-install"`)
	}
	need.Program(t, "curl", "curl")
	need.Pyzmq(t)

	_, files := buildGuide(t)
	earlier, current := buildOrders(t, exportCommit(t, *previous), "main.go"), buildOrders(t, checkout(t), "main.go", "jobs.go")

	for _, source := range []string{"file", "URL"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			s := &scenario{site: newSite(t, files), hasServer: source == "URL", members: replicaNames}
			s.found(earlier)
			for _, release := range []string{current, earlier, current} {
				s.rollOut(release)
			}

			s.startClient("parcels")
			s.grow(current)
			s.drainPrimary()
			s.shrink()
			s.replace(current)
			s.restore()

			s.stopClients()
			s.checkOrders()
			s.checkParcels()
			s.checkPrimaries()
			s.awaitHealth()
		})
	}
}

// exportCommit returns a directory with the files of a commit.
func exportCommit(t *testing.T, commit string) string {
	dir := t.TempDir()
	newShell(t, checkout(t)).run("sh", "-c", `git archive "$1" | tar -x -C "$2"`, "sh", commit, dir)
	return dir
}

// buildOrders builds these files of testdata/orders with the source of a release. It returns a
// directory with that program as shop, and with the release's command and unit.
func buildOrders(t *testing.T, source string, names ...string) string {
	dir := t.TempDir()
	saveFiles(t, readFile(t, source, "docs/deploy.md"), dir)

	build := []string{"build", "-o", filepath.Join(dir, "shop")}
	for _, name := range names {
		build = append(build, filepath.Join(checkout(t), "tests/install/testdata/orders", name))
	}
	sh := newShell(t, source, "CGO_ENABLED=0")
	sh.run("go", build...)
	sh.run("go", "build", "-o", dir, "./cmd/kith")
	return dir
}

// scenario is a site with testdata/orders. The laptop runs the clients.
type scenario struct {
	site
	hasServer bool     // the laptop serves the list
	members   []string // sorted

	clients  []string  // their kinds; see testdata/orders/till.py
	backedUp time.Time // when the backup began
	wiped    time.Time // when the restore had stopped all replicas
}

// found starts the first three machines, and a client.
func (s *scenario) found(release string) {
	laptop := s.machines["laptop"]
	laptop.run("kith keygen --output shop.key")
	for _, name := range s.members {
		s.setUp(name, release)
	}
	for _, name := range s.members {
		s.machines[name].run("systemctl enable --now shop")
	}

	laptop.upload("testdata/orders/till.py", "till.py")
	laptop.upload("../../examples/python-client/client.py", "client.py")
	laptop.run("kith keygen curve till --key-file shop.key --output till.env")
	s.startClient("orders")
}

// setUp installs a release on a new machine, as the guide does, and gives it the list of the members.
func (s *scenario) setUp(name, release string) {
	m := s.machines[name]
	m.upload(s.machines["laptop"].hostPath("shop.key"), "shop.key")
	m.run(`useradd --system --user-group shop; install -m 440 -g shop shop.key /etc
		echo KITH_MESSAGE_CLIENTS=till >/etc/shop.env`)
	if s.hasServer {
		m.run("echo PEERS_SYNC_URL=http://10.1.0.254/peers.json >>/etc/shop.env")
	}

	s.install(name, release)
	s.giveList(name)
}

func (s *scenario) install(name, release string) {
	m := s.machines[name]
	for _, file := range []string{"shop", "kith", "shop.service"} {
		m.upload(filepath.Join(release, file), file)
	}
	m.run("install shop kith /usr/local/bin; install -m 644 shop.service /etc/systemd/system; systemctl daemon-reload")
}

// giveList writes the list of the members to a machine's file, or to the server of all machines.
func (s *scenario) giveList(name string) {
	var entries []string
	for _, member := range s.members {
		pid := hosts[member]
		if member == "foxtrot" {
			pid = hosts["charlie"]
		}
		entries = append(entries, fmt.Sprintf(`{"pid": %d, "name": %q, "ip_address": "10.0.0.%d", "port": 6000}`, pid, member, hosts[member]))
	}

	path := s.machines[name].hostPath("/etc/peers.json")
	if s.hasServer {
		path = s.machines["laptop"].hostPath("peers.json")
	}
	must(s.t, os.WriteFile(path, []byte(`{"replicas": [`+strings.Join(entries, ",\n")+"]}\n"), 0o644))
}

// startClient runs a client that is connected to all machines that will ever exist.
func (s *scenario) startClient(kind string) {
	var endpoints []string
	for _, host := range slices.Sorted(maps.Values(hosts)) {
		endpoints = append(endpoints, fmt.Sprintf("tcp://10.0.0.%d:6000", host))
	}

	s.machines["laptop"].run(fmt.Sprintf(`systemd-run --unit %[1]s sh -ac '. /root/till.env; exec /usr/bin/python3 /root/till.py %[1]s %s'`,
		kind, strings.Join(endpoints, ",")))
	s.clients = append(s.clients, kind)
	s.awaitProgress()
}

func (s *scenario) stopClients() {
	s.machines["laptop"].run("systemctl stop " + strings.Join(s.clients, " "))
}

// rollOut gives a release to one machine after the other.
func (s *scenario) rollOut(release string) {
	for _, name := range s.members {
		s.install(name, release)
		s.restart(name)
	}
	s.t.Log("rolled out", s.machines["alpha"].run("kith version"))
	s.awaitHealth()
}

// restart also waits for the probe, because the unit of the previous release does not.
func (s *scenario) restart(name string) {
	s.do(s.machines[name], "systemctl restart shop")
	s.machines[name].await("curl -sf localhost:2034/readyz")
	s.awaitProgress()
}

func (s *scenario) grow(release string) {
	s.t.Log("grow to five")
	former := s.members
	s.members = []string{"alpha", "bravo", "charlie", "delta", "echo"}
	for _, name := range former {
		s.giveList(name)
	}

	for _, name := range s.members[len(former):] {
		s.startMachine(name, release)
	}
	s.awaitHealth()
}

func (s *scenario) startMachine(name, release string) {
	s.addMachine(name, hosts[name])
	s.setUp(name, release)
	s.do(s.machines[name], "systemctl enable --now shop")
}

func (s *scenario) drainPrimary() {
	s.t.Log("drain the primary")
	s.awaitPrimary("alpha")
	s.do(s.machines["echo"], "kith drain alpha --wait")
	s.awaitPrimary("bravo")

	s.do(s.machines["echo"], "kith undrain alpha")
	s.awaitPrimary("alpha")
	s.awaitHealth()
}

// shrink removes the primary and a new machine. The play gives each machine the list, and restarts
// those that stay. Its first run ends after the second machine. A server's list has then reached all of them.
func (s *scenario) shrink() {
	all := s.members
	s.members = []string{"bravo", "charlie", "echo"}
	play := func(names []string) {
		s.t.Log("shrink to three on", names)
		for _, name := range names {
			if s.giveList(name); slices.Contains(s.members, name) {
				s.restart(name)
			}
		}
	}

	play(all[:2])
	if !s.hasServer {
		time.Sleep(100 * time.Second) // longer than a removal by lists takes
		if got := s.raftMembers(); !slices.Equal(got, all) {
			s.t.Fatalf("two of five lists have changed the members to %v", got)
		}
	}
	s.awaitProgress()
	play(all)

	s.awaitMembers()
	for _, name := range []string{"alpha", "delta"} {
		s.do(s.machines[name], "systemctl disable --now shop")
	}
	s.awaitPrimary("bravo")
	s.awaitHealth()
}

// replace gives the PID of a machine that has crashed to one with another name and address.
func (s *scenario) replace(release string) {
	s.t.Log("replace charlie")
	s.machines["charlie"].systemd.Kill()
	s.awaitProgress()

	s.members = []string{"bravo", "echo", "foxtrot"}
	s.giveList("bravo")
	s.giveList("echo")
	s.startMachine("foxtrot", release)
	s.awaitHealth()
}

// restore takes a backup under load, lets the cluster work on, and returns to the backup.
func (s *scenario) restore() {
	s.t.Log("restore")
	first := s.machines["echo"]
	s.backedUp = time.Now()
	first.run("kith backup kith.backup")
	s.awaitProgress()

	for _, name := range s.members {
		s.do(s.machines[name], "systemctl stop shop; rm -r /var/lib/shop")
	}
	s.wiped = time.Now()

	s.t.Log(first.run("kith restore kith.backup --dir /var/lib/shop --name echo --yes"))
	for _, name := range []string{"echo", "bravo", "foxtrot"} {
		s.do(s.machines[name], "systemctl start shop")
	}
	s.awaitPrimary("bravo")
}

// awaitProgress waits until each client has further successes, and further jobs have run.
func (s *scenario) awaitProgress() {
	s.t.Helper()
	for _, kind := range s.clients {
		if s.awaitLines(kind + ":"); kind == "parcels" {
			s.awaitLines("shipped:")
		}
	}
}

// awaitLines waits until three further lines begin with these words.
func (s *scenario) awaitLines(words string) {
	s.t.Helper()
	before := len(s.printed(words))
	wait.Until(s.t, "a program prints "+words, func() bool {
		time.Sleep(200 * time.Millisecond)
		return len(s.printed(words)) >= before+3
	})
}

// awaitPrimary waits until this replica takes the orders.
func (s *scenario) awaitPrimary(name string) {
	s.t.Helper()
	s.awaitLines("primary: " + name)
	s.awaitProgress()
}

// awaitMembers waits until the cluster has the members of the list. Lists remove a member only after minutes.
func (s *scenario) awaitMembers() {
	s.t.Helper()
	var got []string
	if !wait.Within(3*wait.Patience, func() bool {
		time.Sleep(time.Second)
		got = s.raftMembers()
		return slices.Equal(got, s.members)
	}) {
		s.t.Fatalf("the members are %v, want %v", got, s.members)
	}
}

// awaitHealth waits until kith doctor passes on each member.
func (s *scenario) awaitHealth() {
	s.t.Helper()
	s.awaitMembers()
	for _, name := range s.members {
		s.machines[name].await(anyKith + "doctor")
	}
}
