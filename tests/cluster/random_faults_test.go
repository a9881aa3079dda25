package cluster_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/check"
)

var (
	faultsSeeds = flag.Int("faults.seeds", 8, "how many `n` seeds TestRandomFaults runs")
	faultsFrom  = flag.Uint64("faults.from", 1, "the first `seed` of TestRandomFaults")
	faultsLog   = flag.Bool("faults.log", false, "show the nodes' logs")
)

// TestRandomFaults runs clients that write, read and hold locks, while nodes are killed, lose power, are paused and
// partitioned, lose their disks, leave the peers list for a while and have wrong clocks, while firewalls reject and
// proxies die, and checks the results.
// Nodes also half work. After that, a half failure or a strain lasts long enough to check Progress, Truth and No harm.
// Locks are held by nodes, by several handles of one client, and over HTTP.
// Every other seed has observers, some have zones or a spare, and a few have so many learners that some are paced. make soak runs thousands of seeds.
func TestRandomFaults(t *testing.T) {
	forSeeds(t, *faultsSeeds, randomFaults)
}

// forSeeds runs a subtest for each of count seeds.
func forSeeds(t *testing.T, count int, run func(*testing.T, uint64)) {
	long.Test(t)
	for seed := *faultsFrom; seed < *faultsFrom+uint64(count); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Log("again with:", seedCommand(t, seed))
				}
			})
			run(t, seed)
		})
	}
}

// seedCommand returns the command that repeats a seed: that of tests/repeat, if it has started the test.
func seedCommand(t *testing.T, seed uint64) string {
	plain := fmt.Sprintf("go test ./tests/cluster -artifacts -run '%s$' -faults.from %d -faults.seeds 1 -faults.log", path.Dir(t.Name()), seed)
	return cmp.Or(os.Getenv("REPEAT_COMMAND"), plain)
}

// sizeWithSpare is the size of the random clusters in which a learner soon replaces a failed voter.
const sizeWithSpare = 4

// randomCluster chooses the size of a cluster, its zones, network and clocks, and how long an fsync takes.
func randomCluster(t *testing.T, seed uint64, chance *rand.Rand) (size int, opts kithtest.Options, b *budget) {
	size = []int{3, 3, 3, sizeWithSpare, 5}[chance.IntN(5)]
	if seed%50 == 25 {
		size = 11
	}
	opts = kithtest.Options{Seed: seed, Drift: make(map[string]float64), Conditions: memnet.Conditions{
		Loss: []float64{0, 0.01, 0.1}[chance.IntN(3)], Delay: time.Millisecond, Jitter: 3 * time.Millisecond, Duplicate: 0.01,
	}}
	// Every other seed has a slow network, slow disks or both.
	var slowDisk time.Duration
	if slow := chance.IntN(6); slow < 3 {
		opts.Conditions.Loss = min(opts.Conditions.Loss, 0.01)
		if slow != 0 {
			opts.Conditions.Delay = time.Duration(1+chance.IntN(150)) * time.Millisecond
			opts.Conditions.Bandwidth = []int{0, 100 << 10, 1 << 20}[chance.IntN(3)]
		}
		if slow != 1 {
			slowDisk = time.Duration(1+chance.IntN(500)) * time.Millisecond
		}
	}
	snapshots := []int64{0, 4 << 10, 32 << 10}[chance.IntN(3)] // small values make nodes catch up by snapshot
	noCrashDetection := chance.IntN(4) == 0
	opts.SnapshotBytes, opts.HostNames = snapshots, seed%3 == 0
	short := shortSessions(seed, size, slowDisk == 0 && opts.Conditions.Delay == time.Millisecond)
	zoned := chance.IntN(2) == 0
	opts.Configure = func(name string, cfg *kith.Config) {
		cfg.NoCrashDetection = noCrashDetection
		if size == sizeWithSpare {
			cfg.ReplaceAfter = 10 * time.Second
		}
		if zoned {
			cfg.Zone = zoneOf(name, size)
		}
		if seed%5 != 1 { // without TLS, handshakes pass where large packets are lost
			cfg.Key, cfg.Insecure = "", true
		}
		if short(name) {
			cfg.ElectionTimeout = kith.MinElectionTimeout
		} else if slowDisk == 0 {
			cfg.SessionTTL, cfg.LongestSessionTTL = kith.MinSessionTTL, kith.DefaultLongestSessionTTL
		}
	}
	for _, name := range kithtest.Names(size) {
		opts.Drift[name] = []float64{-0.01, 0, 0.01}[chance.IntN(3)]
	}
	opts.Logger = faultsLogger()
	t.Logf("%d nodes, %+v, syncs take %v, zones: %v", size, opts.Conditions, slowDisk, zoned)

	b = newBudget(opts.Conditions)
	b.sync, b.short = slowDisk, short
	return size, opts, b
}

// zoneOf gives the last two peers zones of their own. They must get votes, or doctor warns.
func zoneOf(name string, size int) string {
	if slices.Contains(kithtest.Names(size)[size-2:], name) {
		return "zone-of-" + name
	}
	return "main"
}

// shortSessions returns which nodes have sessions of one second. Of the seeds with a fast network and
// fast disks, a third has them on all nodes, and a third on every other one.
func shortSessions(seed uint64, size int, fast bool) func(name string) bool {
	mixture := rand.New(rand.NewPCG(seed, 1)).IntN(3)
	return func(name string) bool {
		everyOther := (uint64(slices.Index(kithtest.Names(size), name))+seed)%2 == 0
		return fast && (mixture == 0 || mixture == 1 && everyOther)
	}
}

// faultsLogger returns nil with -faults.log. Otherwise the log is discarded, but by a handler that
// takes warnings, so that it can block.
func faultsLogger() *slog.Logger {
	if *faultsLog {
		return nil
	}
	return slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func randomFaults(t *testing.T, seed uint64) {
	chance := rand.New(rand.NewPCG(seed, 0))
	size, opts, b := randomCluster(t, seed, chance)
	kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
		awaitReady(t, c)
		h := check.NewRecorder()
		names := kithtest.Names(size)
		if seed%2 == 0 {
			for _, observer := range addObservers(c, 2) {
				names = append(names, observer.Name())
			}
		}
		slowSyncs(c, names, b.sync)
		running := func(name string) func() *kith.Node {
			return func() *kith.Node { return runningNode(c, name) }
		}
		var wg, watchers sync.WaitGroup
		watching, stopWatching := context.WithCancel(t.Context())
		for _, name := range names {
			watchers.Go(func() { recordWatch(watching, h, name, running(name), pause) })
		}
		ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
		mix, keys := check.SingleKey(), 6
		if chance.IntN(4) == 0 {
			mix, keys = check.MultiKey(), 3
		}
		work := check.Workload{
			Seed: seed, Clients: 6, Keys: keys, Prefix: keyPrefix, Mix: mix, Think: 150 * time.Millisecond, Timeout: 2 * time.Second,
		}
		wg.Go(func() {
			work.Run(ctx, h, func(i int) check.Client { return nodeClient{running(names[i%len(names)])} })
		})
		queuers := &queueClients{h: h, seed: seed, names: names, node: running, think: 100 * time.Millisecond}
		wg.Go(func() { queuers.run(ctx, 2) })

		shared := newSharedClient(c, seed, b)
		wg.Go(func() { queuers.runHandles(ctx, shared) })
		agents, stopAgents := newAgents(t, c, names)
		wg.Go(func() { runHTTPHolders(ctx, h, agents, seed, shared.ttl) })

		slow := newSlowHolders(t, seed)
		wg.Go(func() { slow.run(ctx, c, names) })
		onStop := func(name string) {
			queuers.nodeStopped(name)
			slow.nodeKilled(c.Node(name))
		}

		(&nemesis{c: c, names: names, chance: chance, onStop: onStop}).run(ctx)
		stop()
		wg.Wait()
		stopAgents()

		healAll(t, c, names)
		shared.end(t)
		awaitEmptyQueues(t, c)
		acquireOnAllNodes(t, queuers, c)
		awaitEmptyQueues(t, c)
		readAllKeys(t, c, h)
		stopWatching()
		watchers.Wait()
		checkHalfFailure(t, c, b, chance)
		t.Log(h.History().Summary())
		check.Verify(t, seedCommand(t, seed), h)
	})
}

// nemesis injects random faults.
type nemesis struct {
	c      *kithtest.Cluster
	names  []string
	chance *rand.Rand
	onStop func(name string) // called before a process ends, if not nil
}

func (m *nemesis) randomNode() string { return m.names[m.chance.IntN(len(m.names))] }

func (m *nemesis) running(name string) bool {
	return slices.ContainsFunc(m.c.Nodes(), func(n *kith.Node) bool { return n.Name() == name })
}

// run injects faults until ctx ends.
func (m *nemesis) run(ctx context.Context) {
	for {
		select {
		case <-time.After(time.Duration(200+m.chance.IntN(1500)) * time.Millisecond):
		case <-ctx.Done():
			return
		}
		m.injectFault()
	}
}

func (m *nemesis) injectFault() {
	name := m.randomNode()
	switch m.chance.IntN(24) {
	case 0, 1:
		m.stop(name, m.c.Kill)
	case 2, 3:
		m.stop(name, m.c.PowerOff)
	case 4: // all nodes
		for _, n := range m.names {
			m.stop(n, m.c.PowerOff)
		}
	case 5:
		m.c.Pause(name)
		m.afterWhile(func() { m.c.Resume(name) })
	case 6:
		m.c.Cut(name, m.randomNode())
		m.afterWhile(m.c.Heal)
	case 7:
		m.c.Partition([]string{name})
		m.afterWhile(m.c.Heal)
	case 8:
		m.c.Partition([]string{name, m.randomNode()})
		m.afterWhile(m.c.Heal)
	case 9: // the leader
		for _, n := range m.c.Nodes() {
			if s := n.Status().Consensus; s != nil && s.State == "leader" {
				m.stop(n.Name(), m.c.Kill)
				break
			}
		}
	case 10: // longer than its session
		m.c.Pause(name)
		time.Sleep(kith.MinSessionTTL + time.Duration(m.chance.IntN(2000))*time.Millisecond)
		m.c.Resume(name)
	case 11: // wall clocks are wrong
		m.c.SetWallClock(name, []time.Duration{-time.Hour, 0, time.Hour}[m.chance.IntN(3)])
	case 12: // it leaves, if it can
		if m.running(name) {
			m.c.Node(name).Leave(context.Background())
		}
	case 13, 14:
		m.loseDisk(name)
	case 15, 16:
		m.removePeer(name)
	case 17, 18, 19:
		m.failInPart(name)
	case 20:
		m.replaceBehindStaleDNS(name)
	case 21:
		m.losePowerBehindCommit()
	case 22:
		m.reject(name)
	case 23:
		m.killProxy(name)
	}
	for _, n := range m.names {
		switch {
		case m.running(n) || m.chance.IntN(2) != 0:
		case !isObserver(m.c, n):
			m.c.Restart(n)
		case m.hasLeader(): // else its Start would wait for voters that only this goroutine starts
			host := m.c.Network().Host(m.c.Addr(n))
			host.PowerOn()
			host.Start()
			_, _ = m.c.TryStart(n) // the leader may have been about to step down; healAll starts it then
		}
	}
}

// failInPart applies a half fault, for up to twice as long as other faults.
func (m *nemesis) failInPart(name string) {
	fault, other := halfFaults[m.chance.IntN(len(halfFaults))], m.randomNode()
	if m.running(name) && other != name {
		fault.apply(m.c, name, other)
		time.Sleep(time.Duration(m.chance.IntN(3000)) * time.Millisecond)
		m.afterWhile(m.c.Heal)
	}
}

// reject puts a node behind a firewall that answers with resets, sometimes also on idle connections.
func (m *nemesis) reject(name string) {
	m.c.Network().Reject(m.c.Addr(name))
	if m.chance.IntN(2) == 0 {
		m.c.ResetConnections(name)
	}
	m.afterWhile(m.c.Heal)
}

// killProxy puts the control port of a node behind a proxy, which then dies.
func (m *nemesis) killProxy(name string) {
	if m.running(name) {
		port := m.c.Node(name).Status().ControlAddr
		putBehindProxy(m.c, m.c.Node(name))
		m.c.Network().KillProxy(port)
		m.afterWhile(m.c.Heal)
	}
}

// replaceBehindStaleDNS starts a member at another address, while its name leads to the former one.
func (m *nemesis) replaceBehindStaleDNS(name string) {
	if p, err := m.c.Peers().Get(name); err != nil || p.IPAddr != "" {
		return
	}

	m.c.FreezeDNS()
	m.stop(name, m.c.Kill)
	m.c.Move(name)
	m.c.Restart(name)
	m.afterWhile(m.c.Heal)
}

func isObserver(c *kithtest.Cluster, name string) bool {
	_, err := c.Peers().Get(name)
	return err != nil
}

func (m *nemesis) hasLeader() bool {
	time.Sleep(100 * time.Millisecond) // for Status
	return slices.ContainsFunc(m.c.Nodes(), func(n *kith.Node) bool { return n.Status().Consensus.State == "leader" })
}

func (m *nemesis) stop(name string, how func(string)) {
	if m.running(name) {
		if m.onStop != nil {
			m.onStop(name)
		}
		how(name)
	}
}

// loseDisk replaces the disk of a node, unless others have lost theirs and are not voters again: the state would be lost with
// a majority of the disks.
func (m *nemesis) loseDisk(name string) {
	var voters, own []uint64
	for _, n := range m.c.Nodes() {
		s := n.Status().Consensus
		if !s.Observer {
			own = append(own, s.RaftID)
		}
		if s.State == "leader" {
			if voters = nil; len(s.Pending) > 0 { // a majority of the former voters may be needed
				return
			}
			for _, member := range s.Members {
				if member.Voter {
					voters = append(voters, member.RaftID)
				}
			}
		}
	}
	slices.Sort(own)
	if len(own) == len(m.c.Peers().Peers) && slices.Equal(own, voters) {
		m.stop(name, m.c.Kill)
		m.c.Wipe(name)
	}
}

// removePeer removes a node from the peers list of another one for a while, and so from the cluster. The other one must be a member: a node
// with an empty disk would form a cluster of its own with a list for which it is the only voter.
func (m *nemesis) removePeer(name string) {
	i := slices.IndexFunc(m.c.Nodes(), func(n *kith.Node) bool {
		return n.Name() != name && slices.Contains([]string{"leader", "follower"}, n.Status().Consensus.State)
	})
	if i < 0 {
		return
	}
	list := m.c.Peers()
	list.Remove(name)
	on := m.c.Nodes()[i]
	if on.SetPeers(context.Background(), list) == nil {
		m.afterWhile(func() { on.SetPeers(context.Background(), m.c.Peers()) })
	}
}

// afterWhile sleeps for a random time, then calls undo.
func (m *nemesis) afterWhile(undo func()) {
	time.Sleep(time.Duration(100+m.chance.IntN(3000)) * time.Millisecond)
	undo()
}

// healAll ends all faults and waits until all nodes are ready.
func healAll(t *testing.T, c *kithtest.Cluster, names []string) {
	t.Helper()
	c.Heal()
	for _, name := range names {
		c.Resume(name)
		if !slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool { return n.Name() == name }) {
			c.Restart(name) // observers are last
		}
	}
	add := func(list *peers.Peers) error { // a node that loses its disk forgets what it was about to edit
		// Each call changes the list, so that earlier edits without a result have no effect any more.
		healed, _ := list.Info["healed"].(bool)
		list.Info = map[string]any{"healed": !healed}
		for _, p := range c.Peers().Peers {
			if _, err := list.Get(p.Name); err != nil {
				list.Peers = append(list.Peers, p)
			}
		}
		return nil
	}
	c.Await("the list to be complete", func() bool {
		return slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool { return n.EditPeers(withTimeout(t, 5*time.Second), add) == nil })
	})
	c.Await("all nodes to be members", func() bool {
		return !slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool {
			return len(n.Peers().Peers) < len(c.Peers().Peers) || n.Ready(withTimeout(t, 10*time.Second)) != nil
		})
	})
	awaitReady(t, c)
}

// keyPrefix begins the keys of the clients. It must not match those below "kith/", which the nodes
// write themselves, as when the removal of a voter waits.
const keyPrefix = "key"

// readAllKeys reads all keys on all nodes, after a last write that their watchers wait for.
func readAllKeys(t *testing.T, c *kithtest.Cluster, h *check.Recorder) {
	t.Helper()
	last := nodeClient{func() *kith.Node { return c.Nodes()[0] }}
	if r := h.Do(t.Context(), 1000, last, check.Op{Kind: check.Set, Key: keyPrefix + "-end", Value: "end"}); r.Err != nil {
		t.Fatal(r.Err)
	}
	awaitReady(t, c)
	for i, n := range c.Nodes() {
		if r := h.Do(t.Context(), 1000+i, nodeClient{func() *kith.Node { return n }}, check.Op{Kind: check.All, Key: keyPrefix}); r.Err != nil {
			t.Fatalf("%s: %v", n.Name(), r.Err)
		}
	}
	time.Sleep(time.Second) // for watchers to receive the last write
}

// nodeClient is a check.Client for the keys of a node. node returns nil while the node does not run.
type nodeClient struct{ node func() *kith.Node }

// Do implements check.Client.
func (c nodeClient) Do(ctx context.Context, op check.Op) check.Result {
	node := c.node()
	if node == nil {
		return check.Result{}
	}
	return check.Do(ctx, node.KV(), op)
}

// recordWatch records the changes that a node reports until ctx ends. When the node restarts it continues from the
// last complete revision.
func recordWatch(ctx context.Context, r *check.Recorder, name string, node func() *kith.Node, pause func(context.Context)) {
	var after kv.Revision
	for ctx.Err() == nil {
		if n := node(); n != nil {
			// Each watch is recorded separately, since a new one repeats an incomplete revision.
			w := r.Watch(name, keyPrefix, uint64(after))
			for c, err := range n.KV().Watch(ctx, keyPrefix, after) {
				if err != nil {
					break
				}
				w.Receive(c)
				if c.Last || c.Kind == kv.Synced {
					after = c.Revision
				}
			}
		}
		pause(ctx)
	}
}

func pause(ctx context.Context) {
	select {
	case <-time.After(100 * time.Millisecond):
	case <-ctx.Done():
	}
}
