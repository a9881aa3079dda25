package live_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/disktest"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

var (
	firstSeed = flag.Uint64("seed", 1, "first seed of TestFaultsWithMoreSeeds")
	seeds     = flag.Uint64("seeds", 10, "number of seeds of TestFaultsWithMoreSeeds")
)

// TestFaults compares what tabs have received under faults with the order of the store.
func TestFaults(t *testing.T) {
	long.Test(t)
	runSeeds(t, 0, 1)
}

func TestFaultsWithMoreSeeds(t *testing.T) {
	long.Costly(t)
	runSeeds(t, *firstSeed, *seeds)
}

func runSeeds(t *testing.T, first, count uint64) {
	for seed := first; seed < first+count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &simulation{seed: seed, shortHistory: seed%2 == 1, scratch: t.TempDir()}
			runSite(t, m.options(), m.run)
		})
	}
}

const (
	observer = "delta"
	// writesPrefix has a key for each write. It is committed with the events, and lists their data.
	writesPrefix = "writes/"
)

var (
	voters   = kithtest.Names(3)
	replicas = append(kithtest.Names(3), observer)
	// topicSets are the topics of tabs and events, with one letter for each topic.
	topicSets = []string{"a", "b", "ab"}
)

// simulation is one seeded run. The data of each event is unique, and begins with its topics and ":".
type simulation struct {
	*site
	seed uint64
	// shortHistory makes the cluster forget changes soon, so any fault may cause a reload.
	// Otherwise only a restore may.
	shortHistory bool
	scratch      string // a real directory, for the restore
	alphaDir     atomic.Pointer[string]
	random       *rand.Rand // of the faults

	written atomic.Int64 // calls of Commit
	// era counts the restores. orders has the order of the store in each era that has ended.
	era    atomic.Int64
	orders [][]string
}

func (m *simulation) options() siteOptions {
	return siteOptions{
		cluster: kithtest.Options{
			Seed:          m.seed,
			SnapshotBytes: 8 << 10,
			Conditions:    memnet.Conditions{Delay: time.Millisecond, Jitter: 3 * time.Millisecond},
			Configure: func(name string, cfg *kith.Config) {
				if name == "alpha" {
					m.alphaDir.Store(new(cfg.Dir))
				}
			},
		},
		handler: func(_ *site, node *kith.Node, hub *live.Hub, w http.ResponseWriter, r *http.Request) {
			topics := topicsOf(r)
			hub.Serve(w, r, live.Stream{Topics: topics, State: func(ctx context.Context) (string, error) {
				era := m.era.Load()
				order, err := storedOrder(ctx, node)
				return fmt.Sprint(era, len(only(order, topics))), err
			}})
		},
	}
}

// storedOrder returns the data of all events, in the order of the store.
func storedOrder(ctx context.Context, node *kith.Node) (order []string, err error) {
	var writes []kv.Entry
	for entry, err := range node.KV().All(ctx, writesPrefix) {
		if err != nil {
			return nil, err
		}
		writes = append(writes, entry)
	}

	slices.SortFunc(writes, func(a, b kv.Entry) int { return cmp.Compare(a.Revision, b.Revision) })
	for _, w := range writes {
		order = append(order, strings.Fields(string(w.Value))...)
	}
	return order, nil
}

// only returns the events that have one of the topics.
func only(order, topics []string) []string {
	return slices.DeleteFunc(slices.Clone(order), func(data string) bool {
		own, _, _ := strings.Cut(data, ":")
		return !strings.ContainsAny(own, strings.Join(topics, ""))
	})
}

func (m *simulation) run(s *site) {
	m.site, m.random = s, rand.New(rand.NewPCG(m.seed, 0))
	if m.shortHistory {
		s.must(s.Node("alpha").SetLimits(s.ctx, kith.Limits{HistoryEvents: 16}))
	}
	s.AddObserver(observer)
	s.serve(observer)

	var tabs []*tab
	for i := range 4 * len(topicSets) {
		tabs = append(tabs, m.openTab(strings.Split(topicSets[i%len(topicSets)], ""), i%2 == 1))
	}

	faults := []func(){m.crashOne, m.deploy, m.cutOffOne, m.loseMajority, m.crashAll}
	m.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	var backup bytes.Buffer
	m.runEra(faults[0], func() { s.must(s.Node("alpha").Backup(s.ctx, &backup)) }, faults[1], faults[2])
	m.restore(backup.Bytes())
	m.runEra(faults[3:]...)
	time.Sleep(time.Minute)

	deliveries := 0
	for i, b := range tabs {
		deliveries += len(b.received())
		if err := m.check(b); err != nil {
			s.t.Errorf("tab %d: %v", i, err)
		}
	}
	s.t.Logf("%d writes, %d deliveries, %d requests", m.written.Load(), deliveries, s.requests.Load())
	if deliveries < 1000 {
		s.t.Error("too few deliveries for a test")
	}
}

// openTab opens a tab that connects to random replicas, and sometimes needs a new EventSource. The
// connections of a flaky tab break at any byte.
func (m *simulation) openTab(topics []string, flaky bool) *tab {
	b := newTab(topics...)
	random := rand.New(rand.NewPCG(m.seed, m.random.Uint64()))
	m.goroutines.Go(func() {
		for {
			limit := int64(unlimited)
			if flaky {
				limit = random.Int64N(8000)
			}
			m.connect(m.ctx, b, replicas[random.IntN(len(replicas))], limit)

			if random.IntN(4) == 0 {
				b.replaceSource()
			}
			if !wakeup.Sleep(m.ctx, b.retry) {
				return
			}
		}
	})

	m.Await("the first reload", func() bool { return len(b.received()) > 0 })
	return b
}

// runEra runs the steps while writers publish, and then records the order of the store.
func (m *simulation) runEra(steps ...func()) {
	ctx, stop := context.WithCancel(m.ctx)
	defer stop()
	var writers sync.WaitGroup
	for range 2 {
		random := rand.New(rand.NewPCG(m.seed, m.random.Uint64()))
		writers.Go(func() {
			for wakeup.Sleep(ctx, time.Duration(random.IntN(500))*time.Millisecond) {
				m.write(random)
			}
		})
	}

	for _, step := range steps {
		m.pause()
		step()
		for _, node := range m.Nodes() {
			m.must(node.Ready(m.ctx))
		}
	}
	m.pause()
	stop()
	writers.Wait()
	time.Sleep(5 * time.Second) // for writes with an unknown outcome

	order, err := storedOrder(m.ctx, m.Node("alpha"))
	m.must(err)
	m.orders = append(m.orders, order)
}

// write publishes at a random replica. Errors are expected: the store shows what has happened.
func (m *simulation) write(random *rand.Rand) {
	ctx, cancel := context.WithTimeout(m.ctx, 2*time.Second)
	defer cancel()
	hub, number := m.hub(replicas[random.IntN(len(replicas))]), m.written.Add(1)

	var events []live.Event
	var listed []string
	for i := range 1 + random.IntN(3) {
		topics := topicSets[random.IntN(len(topicSets))]
		data := fmt.Sprintf("%s:%d.%d", topics, number, i)
		events = append(events, live.Event{Topics: strings.Split(topics, ""), Data: data})
		listed = append(listed, data)
	}

	write := kv.OpSet(fmt.Sprint(writesPrefix, number), []byte(strings.Join(listed, " ")))
	hub.Commit(ctx, kv.Txn().Then(write), events...)
	if random.IntN(50) == 0 {
		hub.Disconnect(ctx, "a")
	}
}

func (m *simulation) pause() { time.Sleep(time.Duration(1+m.random.IntN(12)) * time.Second) }

func (m *simulation) anyOf(names []string) string { return names[m.random.IntN(len(names))] }

func (m *simulation) crashOne() {
	name := m.anyOf(replicas)
	m.kill(name)
	m.pause()
	m.restart(name)
}

func (m *simulation) deploy() {
	for _, name := range replicas {
		m.stop(name)
		m.restart(name)
		m.must(m.Node(name).Ready(m.ctx))
	}
}

func (m *simulation) cutOffOne() {
	m.Partition([]string{m.anyOf(replicas)})
	m.pause()
	m.Heal()
}

func (m *simulation) loseMajority() {
	m.Partition(voters[:1], voters[1:2])
	m.pause()
	m.Heal()
}

func (m *simulation) crashAll() {
	for _, name := range replicas {
		m.kill(name)
	}
	m.pause()
	for _, name := range replicas {
		m.restart(name)
	}
}

// restore replaces the cluster with a new one from a backup, and so begins the next era.
func (m *simulation) restore(file []byte) {
	for _, name := range replicas {
		m.kill(name)
	}
	for _, name := range voters {
		m.Wipe(name)
	}
	m.era.Add(1)

	backup, err := recovery.Open(bytes.NewReader(file), int64(len(file)))
	m.must(err)
	dir, err := backup.CreateDirectory(m.scratch, "alpha")
	m.must(err)
	_, err = dir.StartCluster(time.Now())
	m.must(errors.Join(err, dir.Close()))
	m.must(disktest.Import(m.Disk("alpha").Mount(), *m.alphaDir.Load(), m.scratch))

	for _, name := range replicas {
		m.restart(name)
		m.must(m.Node(name).Ready(m.ctx))
	}
}

// check follows a tab through the store's order. A reload says how many events its state includes.
// The first event after it may repeat some of these, but skip none. Each other event must be the
// next one. In the end the tab must have everything.
func (m *simulation) check(b *tab) error {
	var order []string
	var era, known, reloads int
	afterReload := false

	for _, event := range b.received() {
		if _, err := fmt.Sscanf(event, reload+"%d %d", &era, &known); err == nil {
			order, afterReload = only(m.orders[era], b.topics), true
			reloads++
			continue
		}

		i := slices.Index(order, event)
		if repeated := afterReload && 0 <= i && i < known; i != known && !repeated {
			return fmt.Errorf("in era %d, got %s, which is number %d in the store, after %d events", era, event, i, known)
		}
		known, afterReload = i+1, false
	}

	if era != len(m.orders)-1 || known != len(order) {
		return fmt.Errorf("ends in era %d with %d of %d events", era, known, len(order))
	}
	mayMissDisconnect := slices.Contains(b.topics, "a")
	if !m.shortHistory && !mayMissDisconnect && reloads != len(m.orders) {
		return fmt.Errorf("%d reloads, want one at first and one after the restore", reloads)
	}
	return nil
}
