package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/openstack/cluster"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
	"github.com/kith-go/kith/peers"
)

func TestPeers(t *testing.T) {
	cloud := newCompute()
	alpha, bravo, charlie := machine(1, "alpha", "kith-pid=1"), machine(2, "bravo", "kith-pid=2", "kith-port=6100"), machine(3, "charlie", "kith-pid=3")
	charlie.Addresses["private"] = []address{
		{Addr: "203.0.113.3", Version: 4, Type: "floating"}, {Addr: "fd00::3", Version: 6, Type: "fixed"}, {Addr: "10.0.0.3", Version: 4, Type: "fixed"},
	}
	with := func(s server, change func(*server)) server {
		s.Metadata, s.Addresses = maps.Clone(s.Metadata), maps.Clone(s.Addresses)
		change(&s)
		return s
	}
	other := func(n int) server { return machine(n, "other", "kith-cluster=web") }
	twoNetworks := with(alpha, func(s *server) { s.Addresses["storage"] = []address{{Addr: "10.9.0.1", Version: 4, Type: "fixed"}} })

	for _, tt := range []struct {
		name    string
		servers []server
		network string
		want    string // addresses, or words of the error
		err     error
	}{
		{"several pages", []server{other(4), other(5), other(6), charlie, other(7), bravo, other(8), other(9), alpha}, "", "alpha=10.0.0.1:6000 bravo=10.0.0.2:6100 charlie=10.0.0.3:6000", nil},
		{"one that was never built", []server{alpha, with(bravo, func(s *server) { s.Status, s.Addresses = "ERROR", nil })}, "", "alpha=10.0.0.1:6000", nil},
		{"one that is being built", []server{alpha, with(bravo, func(s *server) { s.Status, s.Addresses = "BUILD", nil })}, "", "bravo: ", cluster.ErrIncomplete},
		{"one in a part of the cloud that does not answer", []server{alpha, with(bravo, func(s *server) { s.Unreachable = true })}, "", bravo.ID, cluster.ErrIncomplete},
		{"two networks", []server{twoNetworks}, "", "private, storage", nil},
		{"one of two networks", []server{twoNetworks}, "storage", "alpha=10.9.0.1:6000", nil},
		{"none", []server{other(4)}, "", "kith-cluster=shop", nil},
		{"equal names", []server{alpha, with(bravo, func(s *server) { s.Name = "alpha" })}, "", "same name", nil},
		{"a wrong port", []server{machine(1, "alpha", "kith-port=http")}, "", "kith-port=http", nil},
		{"a wrong PID", []server{machine(1, "alpha", "kith-pid=first")}, "", "kith-pid=first", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cloud.set(tt.servers...)
			servers := cluster.Servers{Client: login(t, cloud.Cloud), Cluster: "shop", Network: tt.network}
			list, err := servers.Peers(t.Context())
			got := fmt.Sprint(err)
			if err == nil {
				var all []string
				for _, p := range list.Peers {
					all = append(all, p.Name+"="+p.Endpoint(false))
				}
				got = strings.Join(all, " ")
			}
			if !strings.Contains(got, tt.want) || tt.err != nil && !errors.Is(err, tt.err) {
				t.Errorf("got %s, want %s (%v)", got, tt.want, tt.err)
			}
		})
	}
}

// TestPIDs: without metadata, PIDs depend on nothing but the server.
func TestPIDs(t *testing.T) {
	cloud := newCompute()
	servers := cluster.Servers{Client: login(t, cloud.Cloud), Cluster: "shop"}
	pids := func() map[string]uint32 {
		list, err := servers.Peers(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		all := make(map[string]uint32)
		for _, p := range list.Peers {
			all[p.Name] = p.PID
		}
		return all
	}
	cloud.set(machine(1, "alpha"), machine(2, "bravo"), machine(3, "charlie"))
	before := pids()
	cloud.set(machine(4, "delta"), machine(3, "charlie"), machine(2, "bravo"))
	after := pids()
	delete(before, "alpha")
	delete(after, "delta")
	if !maps.Equal(before, after) {
		t.Errorf("the PIDs were %v and are %v", before, after)
	}
}

func TestContacts(t *testing.T) {
	cloud := newCompute()
	cloud.set(machine(1, "alpha", "kith-pid=1"), machine(2, "bravo", "kith-pid=2", "kith-port=6100"))
	contacts, err := cluster.Servers{Client: login(t, cloud.Cloud), Cluster: "shop"}.Contacts(t.Context())
	if want := "10.0.0.1:7000,10.0.0.2:7100"; contacts != want || err != nil {
		t.Errorf("the contacts are %s, %v; want %s", contacts, err, want)
	}
}

// TestFollowWithoutCloud: a file from the last run replaces the cloud, and stays while the list is incomplete.
func TestFollowWithoutCloud(t *testing.T) {
	cloud := newCompute()
	servers := cluster.Servers{Client: login(t, cloud.Cloud), Cluster: "shop", Interval: time.Millisecond, Logger: logger(t)}
	path := filepath.Join(t.TempDir(), "peers.json")

	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := servers.Follow(ctx, path); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "kith-cluster=shop") {
		t.Errorf("without servers and without a file the error is %v", err)
	}

	cloud.set(machine(1, "alpha"))
	stop, err := servers.Follow(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	stop()
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lost := machine(1, "alpha")
	lost.Unreachable = true
	cloud.set(lost, machine(2, "bravo"))
	if stop, err = servers.Follow(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	stop()
	if after, err := os.ReadFile(path); err != nil || string(after) != string(before) {
		t.Errorf("the file was %s and is %s, %v", before, after, err)
	}
}

// expectFollow lets Follow make one attempt, as after a restart, and checks the names in the file.
func expectFollow(t *testing.T, servers cluster.Servers, path, want string) {
	t.Helper()
	stop, err := servers.Follow(t.Context(), path)
	must(t, err)
	stop()
	expectFile(t, path, want)
}

func expectFile(t *testing.T, path, want string) {
	t.Helper()
	list, err := peers.LoadFrom(path)
	must(t, err)
	if got := peerNames(list); got != want {
		t.Errorf("the file has the peers %s, want %s", got, want)
	}
}

// TestFollowConfirmsAbsence: a peer that the list omits is removed only if its server is gone.
func TestFollowConfirmsAbsence(t *testing.T) {
	alpha, bravo := machine(1, "alpha"), machine(2, "bravo")
	down, unlisted, left, deleted := bravo, bravo, machine(2, "bravo", "kith-cluster=web"), bravo
	down.Unreachable, unlisted.Unlisted = true, true
	deleted.Unlisted, deleted.Status = true, "SOFT_DELETED"
	withFullPage := func(servers ...server) []server {
		for n := range pageSize {
			servers = slices.Insert(servers, 0, machine(10+n, "other", "kith-cluster=web"))
		}
		return servers
	}

	tests := []struct {
		name    string
		servers []server
		noIDs   bool // the file is that of an earlier release
		want    string
	}{
		{"cell down", withFullPage(alpha, down), false, "alpha bravo"},
		{"cell down, exactly one page", withFullPage(alpha, down)[1:], false, "alpha bravo"},
		{"cell down, no IDs", withFullPage(alpha, down), true, "alpha bravo"},
		{"omitted", []server{alpha, unlisted, machine(3, "charlie")}, false, "alpha bravo charlie"},
		{"deleted", withFullPage(alpha), false, "alpha"},
		{"deleted, no IDs, short list", []server{alpha}, true, "alpha"},
		{"deleted, but recoverable", []server{alpha, deleted}, false, "alpha"},
		{"in another cluster", withFullPage(alpha, left), true, "alpha"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cloud := newCompute(alpha, bravo)
				servers := cluster.Servers{Client: login(t, cloud.Cloud), Cluster: "shop", Logger: logger(t)}
				running, restarted := filepath.Join(t.TempDir(), "peers.json"), filepath.Join(t.TempDir(), "peers.json")
				stop, err := servers.Follow(t.Context(), running)
				must(t, err)
				defer stop()
				expectFollow(t, servers, restarted, "alpha bravo")
				if test.noIDs {
					must(t, os.Remove(restarted+".ids"))
				}

				cloud.set(test.servers...)
				time.Sleep(time.Minute)
				expectFile(t, running, test.want)
				expectFollow(t, servers, restarted, test.want)
			})
		})
	}
}

// TestClusterFollowsServers: nodes form a cluster from the servers. One that is created joins, one that is deleted is
// removed. A node without the metadata joins with the servers as contacts.
func TestClusterFollowsServers(t *testing.T) {
	long.Test(t)
	cloud := newCompute()
	var all []server
	network := cloudtest.Loopback(t)
	for i, name := range []string{"alpha", "bravo", "charlie", "delta"} {
		s := machine(i+1, name, fmt.Sprintf("kith-pid=%d", i+1))
		s.Addresses = fixed(network(i + 1))
		all = append(all, s)
	}
	key, dir := kith.NewKey(), t.TempDir()
	start := func(name string) *kith.Node {
		servers := cluster.Servers{Client: login(t, cloud.Cloud), Cluster: "shop", Interval: 20 * time.Millisecond, Logger: logger(t).With("node", name)}
		path := filepath.Join(dir, name+".json")
		stop, err := servers.Follow(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(stop)
		return startNode(t, kith.Config{Name: name, PeersPath: path, Key: key, Dir: filepath.Join(dir, name), Logger: logger(t).With("node", name)})
	}

	cloud.set(all[:3]...)
	nodes := []*kith.Node{start("alpha"), start("bravo"), start("charlie")}
	awaitPeers(t, nodes, "alpha bravo charlie")

	cloud.set(all[:4]...)
	nodes = append(nodes, start("delta"))
	awaitPeers(t, nodes, "alpha bravo charlie delta")

	cloud.set(all[0], all[2], all[3])
	wait.Until(t, "bravo is leaving", func() bool {
		leaves := func(f kithtype.Finding) bool { return f.Code == "peer-leaving" && f.Subject == "bravo" }
		return slices.ContainsFunc(nodes[0].Status().Notices, leaves)
	})
	if err := nodes[0].EditPeers(t.Context(), func(list *peers.Peers) error { return list.Remove("bravo") }); err != nil { // ends the wait
		t.Fatal(err)
	}
	awaitPeers(t, []*kith.Node{nodes[0], nodes[2], nodes[3]}, "alpha charlie delta")

	contacts, err := cluster.Servers{Client: login(t, cloud.Cloud), Cluster: "shop"}.Contacts(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	echo := startNode(t, kith.Config{Name: "echo", Join: contacts, Key: key, Dir: filepath.Join(dir, "echo"), Logger: logger(t).With("node", "echo")})
	awaitPeers(t, []*kith.Node{nodes[0], nodes[2], nodes[3], echo}, "alpha charlie delta echo")
}

func startNode(t *testing.T, cfg kith.Config) *kith.Node {
	t.Helper()
	node, err := kith.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

// awaitPeers waits until all nodes have the same list in force, and can write.
func awaitPeers(t *testing.T, nodes []*kith.Node, names string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, node := range nodes {
		if err := node.Ready(ctx); err != nil {
			t.Fatalf("%s: %v", node.Name(), err)
		}
		for change, err := range node.WatchPeers(ctx) {
			if err == nil && peerNames(change.Current) == names {
				break
			}
		}
		if got := peerNames(node.Peers()); got != names {
			t.Fatalf("%s has the peers %s, want %s", node.Name(), got, names)
		}
	}
}

func peerNames(list *peers.Peers) string {
	var names []string
	for _, p := range list.Peers {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}
