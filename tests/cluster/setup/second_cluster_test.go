package setup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/disktest"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

const stateDir = "/state"

// production is a cluster whose nodes have peers files, and are not told to run alone.
type production struct {
	*kithtest.Cluster
	t       *testing.T
	names   []string
	id      string
	scratch string
	join    string   // Config.Join of the nodes that start from now on
	lists   sync.Map // replace the right list, by name; nil for a missing file
}

func withProduction(t *testing.T, n int, hostNames bool, fn func(*production)) {
	p := &production{names: kithtest.Names(n), scratch: t.TempDir()}
	opts := sim.Quietly()
	opts.HostNames = hostNames
	opts.Configure = func(name string, cfg *kith.Config) {
		list := cfg.Peers
		if other, ok := p.lists.Load(name); ok {
			list = other.(*peers.Peers)
		}

		cfg.Standalone, cfg.Dir, cfg.Peers, cfg.PeersPath = false, stateDir, nil, filepath.Join(p.scratch, "missing.json")
		cfg.Join = p.join
		if list != nil {
			cfg.PeersPath = filepath.Join(p.scratch, name+".json")
			if err := list.Dump(cfg.PeersPath); err != nil {
				t.Error(err)
			}
		}
	}

	kithtest.Virtual(t, n, opts, func(t *testing.T, c *kithtest.Cluster) {
		p.Cluster, p.t = c, t
		sim.AwaitReady(t, c)
		sim.MustSet(t, c.Node("alpha"), "owner", "backup")
		p.id = c.Node("alpha").Status().Consensus.ClusterID
		time.Sleep(3 * time.Second) // the nodes save their addresses
		fn(p)
	})
}

// serving returns the IDs of the clusters that take a write through one of the nodes.
func (p *production) serving() (ids []string) {
	for _, node := range p.Nodes() {
		ctx, cancel := context.WithTimeout(p.t.Context(), 3*time.Second)
		if _, err := node.KV().Set(ctx, "probe", nil); err == nil {
			ids = append(ids, node.Status().Consensus.ClusterID)
		}
		cancel()
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// wantOriginal checks that the original cluster serves, and no other one.
func (p *production) wantOriginal(when string) {
	p.t.Helper()
	if ids := p.serving(); !slices.Equal(ids, []string{p.id}) {
		p.t.Fatalf("%s: clusters %v serve, want only %s", when, ids, p.id)
	}
}

// wantWhole waits until all nodes serve one cluster with the right list, and returns its ID.
func (p *production) wantWhole(when string) string {
	p.t.Helper()
	p.Await(when+": all nodes are ready", func() bool {
		return !slices.ContainsFunc(p.Nodes(), func(n *kith.Node) bool { return n.Ready(sim.WithTimeout(p.t, time.Second)) != nil })
	})
	for _, node := range p.Nodes() {
		if diff := p.Peers().Diff(node.Peers()); !diff.Empty() {
			p.t.Errorf("%s: the list of %s differs: %v", when, node.Name(), diff)
		}
	}

	ids := p.serving()
	if len(ids) != 1 {
		p.t.Fatalf("%s: clusters %v serve", when, ids)
	}
	return ids[0]
}

// rebuild gives a node an empty disk and a wrong file, perhaps while it is cut off, and then repairs it.
func (p *production) rebuild(name, kind string, cutOff bool) {
	others := slices.DeleteFunc(slices.Clone(p.names), func(other string) bool { return other == name })
	var list *peers.Peers
	var want error
	switch kind {
	case "missing":
		want = kith.ErrNoPeers
	case "foreign":
		list, want = &peers.Peers{Peers: []*peers.Peer{{PID: 1, Name: "stranger", IPAddr: "10.0.9.1", Port: 6000}}}, kith.ErrNoMatchingPeer
	case "outdated":
		list = sim.Sublist(p.Peers(), name, others[0])
	case "one entry":
		list = sim.Sublist(p.Peers(), name)
	}

	when := fmt.Sprintf("%s has the file %q, cut off: %t", name, kind, cutOff)
	p.Kill(name)
	p.Wipe(name)
	p.lists.Store(name, list)
	if cutOff {
		p.Partition([]string{name}, others)
	}
	if _, err := p.TryStart(name); !errors.Is(err, want) {
		p.t.Fatalf("%s: got %v, want %v", when, err, want)
	}
	time.Sleep(10 * time.Second)
	p.wantOriginal(when)

	p.Heal()
	if want == nil {
		p.Kill(name)
	}
	p.lists.Delete(name)
	p.Restart(name)
	p.wantWhole(when)
}

// stage runs copies of the disks of these nodes on other machines, whose list has their own
// addresses. They start one after each pause, and restart later. Meanwhile the node called
// down, if any, is stopped.
func (p *production) stage(copied []string, pause time.Duration, down string) {
	list, machines := p.Peers(), make(map[string]*sim.Newcomer)
	for i, entry := range list.Peers {
		m := sim.NewNewcomer(p.t, p.Cluster, i+1)
		m.Disk, m.Config.Join, m.Config.Name = p.Disk(entry.Name).Clone(), "", entry.Name
		m.Config.Peers, m.Config.PeersPath = list, ""
		entry.IPAddr, machines[entry.Name] = m.Addr.String(), m
		if entry.Hostname != "" {
			entry.IPAddr, entry.Hostname = "", entry.Name+".staging"
			p.Network().SetName(entry.Hostname, m.Addr)
		}
	}
	if down != "" {
		p.Kill(down)
		time.Sleep(10 * time.Second)
	}
	sim.MustSet(p.t, p.Nodes()[0], "place", "production")
	term := sim.Term(sim.AwaitLeader(p.t, p.Cluster))

	var copies []*kith.Node
	for _, name := range copied {
		copies = append(copies, sim.NoError(machines[name].TryStart(p.t.Context(), p.t)))
		time.Sleep(pause)
	}
	time.Sleep(25 * time.Second)
	for i, name := range copied {
		copies[i].Close()
		copies[i] = sim.NoError(machines[name].TryStart(p.t.Context(), p.t))
	}
	time.Sleep(15 * time.Second)

	when := fmt.Sprintf("beside copies of %v, with %q down", copied, down)
	for _, node := range p.Nodes() {
		for _, m := range node.Members() {
			if m.Addr.Addr() == machines[m.Name].Addr {
				p.t.Errorf("%s: %s sees %s at %s", when, node.Name(), m.Name, m.Addr)
			}
		}
		if got := sim.MustGet(p.t, node, "place"); got != "production" || sim.Term(node) != term {
			p.t.Errorf("%s: %s reads %q in term %d, after term %d", when, node.Name(), got, sim.Term(node), term)
		}
	}
	if down != "" {
		p.Restart(down)
	}
	p.wantWhole(when)
	sim.CloseAll(copies)
}

func (p *production) backUp() []byte {
	var file bytes.Buffer
	sim.Must(p.t, p.Node("alpha").Backup(p.t.Context(), &file))
	sim.MustSet(p.t, p.Node("alpha"), "owner", "original")
	return file.Bytes()
}

// restore replaces the state of a stopped node.
func (p *production) restore(file []byte, name string, now time.Time) {
	path := filepath.Join(p.scratch, "restore-"+name)
	backup := sim.NoError(recovery.Open(bytes.NewReader(file), int64(len(file))))
	dir := sim.NoError(backup.CreateDirectory(path, name))
	_, err := dir.StartCluster(now)
	sim.Must(p.t, errors.Join(err, dir.Close()))

	p.Wipe(name)
	sim.Must(p.t, disktest.Import(p.Disk(name).Mount(), stateDir, path))
}

// restartEmpty does what the operator has forgotten.
func (p *production) restartEmpty(names ...string) {
	for _, name := range names {
		p.Kill(name)
		p.Wipe(name)
	}
	for _, name := range names {
		p.Restart(name)
	}
}

// restoreSome restores the first nodes of order, and lets the others keep their state.
func (p *production) restoreSome(order []string, restored int) {
	file := p.backUp()
	for i, name := range order {
		if p.Kill(name); i < restored {
			p.restore(file, name, time.Now())
		}
	}
	for _, name := range order {
		p.Restart(name)
	}
	time.Sleep(15 * time.Second)

	when := fmt.Sprintf("%v are restored", order[:restored])
	hasLeader := slices.ContainsFunc(order[restored:], func(name string) bool { return p.Node(name).Status().Consensus.Leader != "" })
	if hasLeader {
		p.wantOriginal(when)
	} else if ids := p.serving(); len(ids) != 1 {
		p.t.Fatalf("%s: clusters %v serve, want one", when, ids)
	}

	p.restartEmpty(order[1:]...)
	if id := p.wantWhole(when); id == p.id || sim.MustGet(p.t, p.Node(order[1]), "owner") != "backup" {
		p.t.Errorf("%s: the cluster lacks the backup after the others were emptied", when)
	}
}

// Wrong files, copies and restores neither make a second cluster, nor stop the first one.
func TestNoSecondCluster(t *testing.T) {
	long.Test(t)
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			if seed >= 4 { // one for each length of the list
				long.Costly(t)
			}

			dice := rand.New(rand.NewPCG(seed, 0))
			withProduction(t, 2+int(seed%4), seed >= 8, func(p *production) {
				shuffled := func() []string {
					names := slices.Clone(p.names)
					dice.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
					return names
				}
				spare := func() string { // the cluster works without it
					if len(p.names) == 2 {
						return "bravo"
					}
					return shuffled()[0]
				}

				for _, kind := range []string{"missing", "foreign", "outdated", "one entry"} {
					if dice.IntN(2) == 0 {
						p.rebuild(spare(), kind, dice.IntN(2) == 0)
					}
				}
				p.stage(shuffled()[:1+dice.IntN(len(p.names))], time.Duration(dice.IntN(20))*time.Second, []string{"", spare()}[dice.IntN(2)])
				p.restoreSome(shuffled(), 1+dice.IntN(len(p.names)))
			})
		})
	}
}

// The copy of a node that is down must not take its place, however long it waits for the other copies.
func TestCopyOfStoppedNode(t *testing.T) {
	long.Test(t)
	for _, hostNames := range []bool{false, true} {
		withProduction(t, 3, hostNames, func(p *production) { p.stage([]string{"charlie", "alpha"}, 20*time.Second, "charlie") })
	}
}

// A restored node that has served stops when the original returns, and resumes when that is emptied.
func TestRestoredClusterYields(t *testing.T) {
	long.Test(t)
	withProduction(t, 3, false, func(p *production) {
		t, file := p.t, p.backUp()
		for _, name := range p.names {
			p.Kill(name)
		}
		p.restore(file, "alpha", time.Now())
		alpha := p.Restart("alpha")
		for i := range 5 {
			sim.MustSet(t, alpha, "count", fmt.Sprint(i))
		}
		held := sim.MustAcquire(t, alpha, "job")

		p.Restart("bravo")
		p.Restart("charlie")
		time.Sleep(10 * time.Second)
		p.wantOriginal("the original is back")
		problems := strings.Join(alpha.Status().Problems, "\n")
		for _, choice := range []string{"to keep the restored state", "to keep the older cluster"} {
			if !strings.Contains(problems, choice) || held.Context().Err() == nil {
				t.Errorf("the holder's error is %v, and the problems are %q; want %q", held.Context().Err(), problems, choice)
			}
		}

		p.restartEmpty("bravo", "charlie")
		p.wantWhole("the original is gone")
		sim.MustSet(t, alpha, "count", "resumed") // must not count as the repetition of an earlier command
		sim.MustAcquire(t, p.Node("bravo"), "job")
		if got := sim.MustGet(t, p.Node("bravo"), "count"); got != "resumed" {
			t.Errorf("the key is %q", got)
		}

		// Now that most entries have joined, no wrong file can make the cluster yield.
		time.Sleep(3 * time.Second)
		for _, name := range p.names {
			if id, _, err := bootstrap.InDirectory(p.Disk(name).Clone().Mount(), stateDir).Load(); err != nil || id.Provisional {
				t.Errorf("%s is still provisional, error %v", name, err)
			}
		}

		sim.MustAcquire(t, alpha, "other job")
		p.Kill("alpha")
		killed := time.Now()
		sim.MustAcquire(t, p.Node("bravo"), "other job")
		if took := time.Since(killed); took > time.Second {
			t.Errorf("the crash of the resumed node was not detected: the takeover took %v", took)
		}
	})
}

// A node that has formed its cluster alone halts for an older one. A restore with a wrong clock is none.
func TestRestoreDoesNotHaltSoleVoter(t *testing.T) {
	withProduction(t, 2, false, func(p *production) {
		file := p.backUp()
		p.Kill("alpha")
		p.Kill("bravo")
		p.restore(file, "bravo", time.Now().Add(-time.Hour))
		sim.MustSet(p.t, p.Restart("bravo"), "count", "1")

		p.Restart("alpha")
		time.Sleep(10 * time.Second)
		p.wantOriginal("the original is back")
	})
}

// The first node of a cluster that has grown by joins lists only itself. The backup has the others.
func TestRestoredFounderYields(t *testing.T) {
	long.Test(t)
	withProduction(t, 3, false, func(p *production) {
		file := p.backUp()
		p.Kill("alpha")
		p.restore(file, "alpha", time.Now())
		p.lists.Store("alpha", sim.Sublist(p.Peers(), "alpha"))
		time.Sleep(5 * time.Second)

		for range 2 {
			p.Restart("alpha")
			time.Sleep(10 * time.Second)
			p.wantOriginal("the founder is restored")
			p.Kill("alpha")
		}

		p.Kill("bravo")
		p.Kill("charlie")
		alpha := p.Restart("alpha")
		if got := sim.MustGet(p.t, alpha, "owner"); got != "backup" {
			p.t.Errorf("without the original, the key is %q", got)
		}

		// By now its own list has removed the others from the list of the restored cluster.
		time.Sleep(5 * time.Second)
		p.Kill("alpha")
		p.Restart("alpha")
		time.Sleep(5 * time.Second)
		p.Restart("bravo")
		p.Restart("charlie")
		time.Sleep(10 * time.Second)
		p.wantOriginal("the original is back")

		p.join = sim.NoError(p.Peers().Get("alpha")).ControlEndpoint()
		p.restartEmpty("bravo", "charlie")
		if p.wantWhole("the original is gone") == p.id {
			p.t.Error("the original cluster still serves")
		}
		time.Sleep(3 * time.Second)
		if id, _, err := bootstrap.InDirectory(p.Disk("alpha").Clone().Mount(), stateDir).Load(); err != nil || id.Provisional {
			p.t.Errorf("the cluster is still provisional, error %v", err)
		}
	})
}
