//go:build linux

package e2e

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/tests/check"
)

// TestHosts injects faults, prints what each has cost sound hosts and how long all took to recover,
// and checks the results that clients got. The seed determines requests and faults, but not their
// timing.
func TestHosts(t *testing.T) {
	long.Test(t)
	if reason := os.Getenv(isolated); reason != "yes" {
		t.Skip("this test needs root and network namespaces: ", reason)
	}
	var all []figures
	for seed := *hostsSeed; seed < *hostsSeed+uint64(*hostsSeeds); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			r := newRun(t, seed)
			defer func() { all = append(all, r.figures...) }()
			r.run()
		})
	}
	t.Logf("worst figures by fault\n%s", summary(all))
}

// run is a cluster with its clients.
type run struct {
	*hosts
	seed                     uint64
	rng                      *rand.Rand
	writes, ownLocks, shared probe
	figures                  []figures
}

// figures are the times that one fault caused.
type figures struct {
	fault string
	// noWrite is the longest time without a write on any host, noLock that without an
	// acquisition of the shared lock. The others count from the end of the fault: until all
	// hosts have written, until all have acquired and released a lock of their own, and until
	// the first and the last one has acquired the shared lock.
	noWrite, noLock, writes, ownLocks, firstShared, allShared time.Duration
	// soundStall is the longest time that a sound host could not write during the fault, 0 if no host
	// had to.
	soundStall time.Duration
	cost       cost
}

func newRun(t *testing.T, seed uint64) *run {
	r := &run{hosts: newHosts(t, *hostsNumber), seed: seed, rng: rand.New(rand.NewPCG(seed, 0))}
	for _, p := range r.probes() {
		p.begin()
		p.heal()
	}
	for _, name := range r.Names {
		r.Start(name)
	}
	return r
}

func (r *run) probes() []*probe { return []*probe{&r.writes, &r.ownLocks, &r.shared} }

func (r *run) run() {
	ctx, stop := context.WithCancel(r.T.Context())
	defer r.clients.Wait()
	defer stop()
	var watchers sync.WaitGroup
	for _, name := range r.Names {
		watchers.Go(func() { r.Watch(name, "key", "key-end") })
	}
	r.use(ctx)
	r.report(r.recovered("start", ""), "")
	var next []fault
	if *hostsOnce {
		next = chosen()
	}
	for end := time.Now().Add(*hostsFor); *hostsOnce && len(next) > 0 || !*hostsOnce && time.Now().Before(end); {
		if len(next) == 0 { // use all faults equally often
			next = chosen()
			r.rng.Shuffle(len(next), func(i, j int) { next[i], next[j] = next[j], next[i] })
		}
		r.inject(next[0])
		next = next[1:]
		sleep(ctx, 2*time.Second)
	}
	stop()
	r.clients.Wait()
	r.Ready()
	r.WaitQueuesEmpty()
	// After this write, watchers and replicas have seen everything.
	if end := r.Recorder.Do(r.T.Context(), 100, r.Client(r.Names[0]), check.Op{Kind: check.Set, Key: "key-end", Value: "end"}); end.Outcome != outcome.Done {
		r.T.Fatal(end.Err)
	}
	watchers.Wait()
	r.Verify(fmt.Sprintf("make hosts MINUTES=%.1f SEED=%d", hostsFor.Minutes(), r.seed), "key", "guarded/")
}

// chosen returns the faults that the flag names.
func chosen() []fault {
	names := strings.Split(*hostsFaults, ",")
	if *hostsFaults == "half" {
		return slices.Clone(halfFaults)
	}
	return slices.DeleteFunc(slices.Concat(faults, halfFaults, strains), func(f fault) bool { return *hostsFaults != "" && !slices.Contains(names, f.name) })
}

// use runs clients on all hosts until ctx ends.
func (r *run) use(ctx context.Context) {
	r.clients.Go(func() { r.UseLocks(ctx, r.seed) })
	r.clients.Go(func() {
		for i := 0; ctx.Err() == nil; i++ { // new keys, since the search for an order grows with time
			w := check.Workload{
				Seed: r.seed, Clients: 2 * len(r.Names), Keys: 5, Prefix: fmt.Sprintf("key%d-", i), Mix: check.SingleKey(),
				Think: 50 * time.Millisecond, Timeout: 3 * time.Second,
			}
			if i%4 == 3 {
				w.Mix, w.Keys = check.MultiKey(), 3
			}
			limited, cancel := context.WithTimeout(ctx, 10*time.Second)
			w.Run(limited, r.Recorder, func(i int) check.Client { return r.Client(r.Names[i%len(r.Names)]) })
			cancel()
		}
	})
	for i, name := range r.Names {
		r.clients.Go(func() {
			value := strings.Repeat("x", 16<<10) // to fill disks and cause snapshots
			r.writes.run(ctx, name, func(ctx context.Context) error {
				return r.Client(name).Do(ctx, check.Op{Kind: check.Set, Key: "probe/" + name, Value: value}).Err
			})
		})
		own := Queue{Name: "own-" + name, Limit: 1}
		r.clients.Go(func() { r.ownLocks.run(ctx, name, func(context.Context) error { return r.hold(i, own) }) })
		r.clients.Go(func() { r.shared.run(ctx, name, func(context.Context) error { return r.hold(i, shared) }) })
	}
}

// hold acquires a lock and releases it at once.
func (r *run) hold(i int, q Queue) error {
	h, err := r.Contender(i).Acquire(q, 5*time.Second)
	if err != nil {
		return err
	}
	return h.Release()
}

// inject causes a fault, at times with another one, ends it, and waits until all hosts serve.
func (r *run) inject(f fault) {
	stopMeter := r.meterCost()
	for _, p := range r.probes() {
		p.begin()
	}
	name, hosts := f.name, f.begin(r.hosts, r.rng)
	second := chosen()[r.rng.IntN(len(chosen()))]
	if r.rng.IntN(6) == 0 && !*hostsOnce && !f.isExclusive() && !second.isExclusive() {
		r.impair(r.Names...) // together they may leave no majority
		name, hosts = "two at once", fmt.Sprintf("%s (%s) and %s (%s)", name, hosts, second.name, second.begin(r.hosts, r.rng))
	}
	r.filter()
	lasts := time.Duration(3+r.rng.IntN(10)) * time.Second
	if strings.Contains(name+hosts, "full") {
		lasts += 15 * time.Second // until the log needs another segment
	}
	sleep(r.T.Context(), lasts)
	stall, sound := r.awaitProgress(name+" "+hosts), r.sound()
	r.endFaults()
	for _, p := range r.probes() {
		p.heal()
	}

	result := r.recovered(name, hosts)
	result.soundStall, result.cost = stall, stopMeter(sound)
	r.report(result, hosts)
	r.awaitVoters(r.voters...) // before another one is lost
}

// progressLimit is how long a fault may keep a sound host from writing; see docs/design/promises.md.
const progressLimit = 15 * time.Second

// awaitProgress waits, while a fault lasts, until each sound host has written. It returns the longest
// time that one could not, and fails the test if that exceeds progressLimit.
func (r *run) awaitProgress(fault string) time.Duration {
	for since := time.Now(); ; sleep(r.T.Context(), 20*time.Millisecond) {
		host, stall, served := r.writes.stall(r.sound(), since)
		if stall > progressLimit {
			r.T.Errorf("%s: %s is sound, and has not written for %v", fault, host, stall)
		}
		if served || stall > progressLimit {
			return stall
		}
	}
}

// recovered waits until all hosts serve, and returns how long that took.
func (r *run) recovered(name, hosts string) figures {
	r.T.Helper()
	f := figures{fault: name}
	r.Eventually("all hosts to serve after "+name+" "+hosts, func() bool {
		var ok [3]bool
		f.noWrite, _, f.writes, ok[0] = r.writes.result(len(r.Names))
		_, _, f.ownLocks, ok[1] = r.ownLocks.result(len(r.Names))
		f.noLock, f.firstShared, f.allShared, ok[2] = r.shared.result(len(r.Names))
		return ok[0] && ok[1] && ok[2]
	})
	return f
}

// report prints the figures of a fault, and keeps them for the summary.
func (r *run) report(f figures, hosts string) {
	r.T.Helper()
	r.figures = append(r.figures, f)
	r.T.Logf("%s %s: %s: sessions of sound hosts lost: %d, elections: %d; "+
		"a sound host waited %.2fs, no write for %.2fs, no shared lock for %.2fs; after its end all hosts wrote in %.2fs, had a lock of their own in %.2fs, and the shared one in %.2fs to %.2fs",
		r.writes.healed.Format("15:04:05.000"), f.fault, hosts, f.cost.sessions, f.cost.elections,
		f.soundStall.Seconds(), f.noWrite.Seconds(), f.noLock.Seconds(), f.writes.Seconds(), f.ownLocks.Seconds(), f.firstShared.Seconds(), f.allShared.Seconds())
}

// summary returns a table of the worst figures of each fault.
func summary(all []figures) string {
	worst, count := make(map[string]figures), make(map[string]int)
	for _, f := range all {
		w := worst[f.fault]
		count[f.fault]++
		worst[f.fault] = figures{
			f.fault, max(w.noWrite, f.noWrite), max(w.noLock, f.noLock), max(w.writes, f.writes), max(w.ownLocks, f.ownLocks),
			max(w.firstShared, f.firstShared), max(w.allShared, f.allShared), max(w.soundStall, f.soundStall),
			cost{max(w.cost.sessions, f.cost.sessions), max(w.cost.elections, f.cost.elections)},
		}
	}
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "fault\ttimes\tsound sessions lost\telections\tsound hosts write in\tno write for\tno shared lock for\tthen all write in\town locks in\tshared lock in\tby all in")
	for _, fault := range slices.Sorted(maps.Keys(worst)) {
		f := worst[fault]
		sound := "-"
		if f.soundStall > 0 {
			sound = fmt.Sprintf("%.2fs", f.soundStall.Seconds())
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%.2fs\t%.2fs\t%.2fs\t%.2fs\t%.2fs\t%.2fs\n", fault, count[fault], f.cost.sessions, f.cost.elections, sound,
			f.noWrite.Seconds(), f.noLock.Seconds(), f.writes.Seconds(), f.ownLocks.Seconds(), f.firstShared.Seconds(), f.allShared.Seconds())
	}
	w.Flush()
	return table.String()
}
