package faults_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
)

// TestRandomFaults runs clients that write, read, count and hold locks, while nodes are killed, lose power, are paused and
// partitioned, lose their disks, leave the peers list for a while and have wrong clocks, while firewalls reject and
// proxies die, and checks the results.
// No key with a TTL may expire early. Nodes also half work. After that, a half failure or a strain lasts long enough to count its harm.
// An ordinary cluster ends with a check of Containment.
// Locks are held by nodes, by several handles of one client, and over HTTP.
// Every other seed has observers, some have zones or a spare, and a few have so many learners that some are paced. make soak runs thousands of seeds.
func TestRandomFaults(t *testing.T) {
	forSeeds(t, *faultsSeeds, randomFaults)
}

func randomFaults(t *testing.T, seed uint64) {
	chance := rand.New(rand.NewPCG(seed, 0))
	size, opts, b := randomCluster(t, seed, chance)
	kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		h := check.NewRecorder()
		names := kithtest.Names(size)
		if seed%2 == 0 {
			for _, observer := range sim.AddObservers(c, 2) {
				names = append(names, observer.Name())
			}
		}
		sim.SlowSyncs(c, names, b.sync)
		running := func(name string) func() *kith.Node {
			return func() *kith.Node { return sim.RunningNode(c, name) }
		}
		var wg, watchers sync.WaitGroup
		watching, stopWatching := context.WithCancel(t.Context())
		for _, name := range names {
			watchers.Go(func() { recordWatch(watching, h, name, running(name), sim.Pause) })
		}
		ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
		mix, keys := check.SingleKey(), 6
		if chance.IntN(4) == 0 {
			mix, keys = check.MultiKey(), 3
		}
		work := check.Workload{
			Seed: seed, Clients: 6, Keys: keys, Prefix: keyPrefix, Mix: mix, Think: 150 * time.Millisecond, Timeout: 2 * time.Second,
		}
		wg.Go(func() { runWorkload(ctx, t, work, h, c, names) })
		counter := &check.Counter{Key: "counter"}
		wg.Go(func() { runAdders(ctx, counter, c, names, seed) })
		expiring := new(expiringKeys)
		wg.Go(func() { expiring.write(ctx, c, names, seed) })
		watchers.Go(func() { expiring.check(watching, t, c) })
		queuers := &queueClients{h: h, seed: seed, names: names, node: running, think: 100 * time.Millisecond}
		wg.Go(func() { queuers.run(ctx, 2) })

		shared := newSharedClient(c, seed, b)
		wg.Go(func() { queuers.runHandles(ctx, shared) })
		agents, stopAgents := sim.NewAgents(t, c, names)
		wg.Go(func() { runHTTPHolders(ctx, h, agents, seed, shared.ttl) })

		slow := newSlowHolders(t, seed)
		wg.Go(func() { slow.run(ctx, c, names) })
		onStop := func(name string) {
			queuers.nodeStopped(name)
			slow.nodeKilled(c.Node(name))
		}

		(&nemesis{c: c, names: names, chance: chance, onStop: onStop, onRemove: queuers.nodeDrains}).run(ctx)
		stop()
		wg.Wait()
		stopAgents()

		healed := time.Now()
		healAll(t, c, names)
		shared.end(t)
		awaitEmptyQueues(t, c)
		acquireOnAllNodes(t, queuers, c)
		awaitEmptyQueues(t, c)
		readAllKeys(t, c, h)
		checkCounter(t, counter, c)
		stopWatching()
		watchers.Wait()
		forgetFaults(t, c, b)
		if took := time.Since(healed); took > serviceTime {
			t.Errorf("Recovery has taken %v", took)
		}

		checkHalfFailure(t, c, b, chance)
		if b.contains(settleTime) && !t.Failed() {
			heal := randomOutage(t, c, chance).endure(t, c, b, settleTime)
			heal()
		}
		t.Log(h.History().Summary())
		check.Verify(t, seedCommand(t, seed), h)
	})
}

// keyPrefix begins the keys of the clients. It must not match those below "kith/", which the nodes
// write themselves, as after a change of the peers list.
const keyPrefix = "key"

// readAllKeys reads all keys on all nodes, after a last write that their watchers wait for.
func readAllKeys(t *testing.T, c *kithtest.Cluster, h *check.Recorder) {
	t.Helper()
	last := nodeClient{func() *kith.Node { return c.Nodes()[0] }}
	if r := h.Do(t.Context(), 1000, last, check.Op{Kind: check.Set, Key: keyPrefix + "-end", Value: "end"}); r.Err != nil {
		t.Fatal(r.Err)
	}
	sim.AwaitReady(t, c)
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

// runWorkload spreads the clients over the named nodes until ctx ends, and logs their reads at followers.
func runWorkload(ctx context.Context, t *testing.T, work check.Workload, h *check.Recorder, c *kithtest.Cluster, names []string) {
	var reads sim.FollowerReads
	work.Run(ctx, h, func(i int) check.Client { return countingClient{c, names[i%len(names)], &reads} })
	reads.Log(t)
}

// countingClient is a check.Client for the keys of a named node that counts its reads as a follower.
type countingClient struct {
	c     *kithtest.Cluster
	name  string
	reads *sim.FollowerReads
}

// Do implements check.Client.
func (c countingClient) Do(ctx context.Context, op check.Op) (result check.Result) {
	if node := sim.RunningNode(c.c, c.name); node != nil {
		result = check.Do(ctx, node.KV(), op)
		if result.Err == nil && (op.Kind == check.Get || op.Kind == check.List) {
			c.reads.Note(node)
		}
	}
	return result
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
