package setup_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// rollOut is a cluster whose machines each keep their own list across restarts.
type rollOut struct {
	*kithtest.Cluster
	t     *testing.T
	lists map[string]*peers.Peers // of the machines that have got another list than the first
}

// withRollOut runs fn with n machines, which do not run yet.
func withRollOut(t *testing.T, n int, fn func(*testing.T, *rollOut)) {
	r := &rollOut{lists: make(map[string]*peers.Peers)}
	opts := kithtest.Options{Conditions: sim.LAN, Absent: kithtest.Names(n), Patience: time.Minute}
	opts.Configure = func(name string, cfg *kith.Config) {
		if list := r.lists[name]; list != nil {
			cfg.Peers = list.Clone()
		}
	}
	kithtest.Virtual(t, n, opts, func(t *testing.T, c *kithtest.Cluster) {
		r.Cluster, r.t = c, t
		fn(t, r)
	})
}

func (r *rollOut) startAll() {
	for _, p := range r.Peers().Peers {
		r.Restart(p.Name)
	}
}

func (r *rollOut) form() {
	r.startAll()
	sim.AwaitReady(r.t, r.Cluster)
	time.Sleep(time.Second) // the first list follows the first leader
}

func (r *rollOut) give(list *peers.Peers, names ...string) {
	for _, name := range names {
		r.lists[name] = list
		if node := sim.RunningNode(r.Cluster, name); node != nil {
			sim.Must(r.t, node.SetPeers(r.t.Context(), list))
		}
	}
}

// The play stops after two of four machines. A deploy then gives the other two most of the votes.
func TestDeployKeepsRemoval(t *testing.T) {
	long.Test(t)
	withRollOut(t, 5, func(t *testing.T, r *rollOut) {
		r.form()
		list := sim.Sublist(r.Peers(), kithtest.Names(4)...)
		removePeer(t, r.Node("alpha"), "echo")
		r.give(list, "alpha", "bravo")
		time.Sleep(3 * time.Second)

		for _, name := range []string{"alpha", "bravo"} {
			r.Leave(name)
			time.Sleep(3 * time.Second)
			sim.StartReady(t, r.Cluster, name)
			if sim.IsListed(r.Node("charlie"), "echo") {
				t.Fatalf("the restart of %s has listed echo again", name)
			}
		}
		if !reportsText(r.Node("charlie"), "charlie's peers list also lists echo") || reportsText(r.Node("alpha"), "alpha's peers list") {
			t.Errorf("alpha reports %v, and charlie %v", r.Node("alpha").Status().Findings, r.Node("charlie").Status().Findings)
		}

		r.give(r.Peers(), "alpha", "bravo")
		r.Await("the files undo the removal", func() bool { return sim.IsListed(r.Node("charlie"), "echo") })
	})
}

// A script adds a peer, copies the list, and removes the peer again, faster than the leader counts.
func TestLateCountKeepsRemoval(t *testing.T) {
	withRollOut(t, 3, func(t *testing.T, r *rollOut) {
		r.form()
		alpha, first, list := r.Node("alpha"), r.Peers(), r.Peers()
		sim.Must(t, list.Add(&peers.Peer{PID: 9, Name: "zulu", IPAddr: sim.SilentAddr(r.Cluster, 1).String(), Port: 6000}))

		sim.Must(t, sim.EditTo(t.Context(), alpha, list))
		r.give(list, trio...)
		sim.Must(t, sim.EditTo(t.Context(), alpha, first))
		if time.Sleep(5 * time.Second); sim.IsListed(alpha, "zulu") {
			t.Error("the count has undone the command")
		}
	})
}

// A template numbers the hosts that it reaches, while one of them reboots.
func TestRenumberedListWaits(t *testing.T) {
	long.Test(t)
	withRollOut(t, 4, func(t *testing.T, r *rollOut) {
		r.form()
		id, others := r.Node("bravo").Status().Consensus.RaftID, []string{"alpha", "charlie", "delta"}
		r.Leave("bravo")
		list := sim.Sublist(r.Peers(), others...)
		for i, p := range list.Sorted() {
			sim.NoError(list.Get(p.Name)).PID = uint32(i + 1)
		}
		r.give(list, others...)

		time.Sleep(10 * time.Second)
		if alpha := r.Node("alpha"); !reportsText(alpha, "most lists omit bravo") || reportsText(alpha, "peers list") {
			t.Errorf("during the wait: %v, %v", alpha.Status().Findings, alpha.Status().Notices)
		}
		if sim.StartReady(t, r.Cluster, "bravo"); r.Node("bravo").Status().Consensus.RaftID != id {
			t.Error("bravo has lost its membership")
		}
	})
}

func TestFirstStartNamesOddList(t *testing.T) {
	const sentence = "charlie's peers list lacks bravo, unlike the "
	withRollOut(t, 3, func(t *testing.T, r *rollOut) {
		odd := sim.Sublist(r.Peers(), "alpha", "charlie")
		r.give(odd, "charlie")
		r.startAll()
		for _, node := range r.Nodes() {
			sim.AwaitProblem(t, r.Cluster, node, sentence+"lists of alpha and bravo")
		}
		faults := sim.FaultsText(sim.Diagnose(t, r.Cluster, r.Node("alpha")))
		if strings.Count(faults, sentence) != 1 || strings.Contains(faults, "allow ") {
			t.Errorf("doctor finds:\n%s", faults)
		}

		r.give(r.Peers(), "charlie")
		sim.AwaitVoters(t, r.Cluster, trio...)
		time.Sleep(time.Second)
		r.give(odd, "charlie")
		r.Await("the same sentence", func() bool { return reportsText(r.Node("charlie"), sentence+"cluster's list") })
		if slices.ContainsFunc(r.Nodes(), func(n *kith.Node) bool { return !n.Status().Healthy() }) {
			t.Error("a node still has a problem")
		}
	})
}
