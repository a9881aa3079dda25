package gossip

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/membership"
)

var (
	large     = flag.Bool("big", false, "measure 200 nodes as well")
	quietTime = flag.Duration("quiet", time.Minute, "virtual `time` in which false positives are counted")
	settle    = flag.Duration("settle", 5*time.Second, "virtual `time` between the return of a killed node and the next kill")
)

const (
	kills = 5 // each of a different node
	seeds = 5 // cluster starts, each on a network with a different seed
)

// lossy is the network of a data center with problems.
var lossy = memnet.Conditions{Delay: 500 * time.Microsecond, Jitter: time.Millisecond, Loss: 0.05}

// results are the measurements of one system.
type results struct {
	meet           []time.Duration // from the start of all nodes until all know all others
	known          []time.Duration // from a kill until all other nodes know
	falsePositives int             // running nodes that others declared failed
}

func TestGossip(t *testing.T) {
	sizes := []int{5, 50}
	if *large {
		sizes = append(sizes, 200)
	}
	for _, n := range sizes {
		quiet := *quietTime
		if n > 100 {
			quiet = min(quiet, 10*time.Minute) // an hour would take half an hour of real time
		}
		var kithResults, memberlistResults results
		t.Run(fmt.Sprintf("kith-%d", n), func(t *testing.T) { kithResults = measureKith(t, n, quiet) })
		t.Run(fmt.Sprintf("memberlist-%d", n), func(t *testing.T) { memberlistResults = measureMemberlist(t, n, quiet) })
		if t.Failed() || kithResults.known == nil || memberlistResults.known == nil { // -run selected only one system
			continue
		}
		print := func(name string, x, y time.Duration) {
			fmt.Printf("%s, %d nodes: kith %d ms memberlist %d ms ratio %.2f\n", name, n, x.Milliseconds(), y.Milliseconds(), float64(y)/float64(x))
		}
		print("all know all (median of 5)", median(kithResults.meet), median(memberlistResults.meet))
		print("all know of one killed (median of 5)", median(kithResults.known), median(memberlistResults.known))
		fmt.Printf("false positives at 5 %% loss, %d nodes: kith %d memberlist %d ratio %.2f\n",
			n, kithResults.falsePositives, memberlistResults.falsePositives, float64(memberlistResults.falsePositives+1)/float64(kithResults.falsePositives+1))
	}
}

func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// wait lets virtual time pass until ok returns true, and returns how much has passed.
func wait(t *testing.T, what string, ok func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	for !ok() {
		if time.Since(start) > time.Hour {
			t.Fatalf("waited an hour for: %s", what)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(start)
}

func measureKith(t *testing.T, n int, quiet time.Duration) results {
	var f results
	began := time.Now()
	for seed := range uint64(seeds) {
		opts := kithtest.Options{Seed: seed, Conditions: lossy, Logger: slog.New(slog.DiscardHandler)}
		kithtest.Virtual(t, n, opts, func(t *testing.T, c *kithtest.Cluster) {
			wait(t, "all know all", func() bool {
				for _, node := range c.Nodes() {
					if node.Status().Alive < n {
						return false
					}
				}
				return true
			})
			// Virtual time starts with the nodes.
			f.meet = append(f.meet, time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)))
			if seed == 0 {
				f.falsePositives = falsePositivesOfKith(c, quiet)
				f.known = detectionOfKith(t, c, n)
			}
		})
	}
	t.Logf("%v of this machine's time", time.Since(began).Round(time.Millisecond))
	return f
}

// falsePositivesOfKith counts running members that are declared failed. It watches members, so that
// it misses none.
func falsePositivesOfKith(c *kithtest.Cluster, quiet time.Duration) int {
	var lost atomic.Int64
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, node := range c.Nodes() {
		wg.Go(func() {
			for view := range node.WatchMembers(ctx) {
				for _, change := range view.Changes {
					if change.Kind == membership.Failed {
						lost.Add(1)
					}
				}
			}
		})
	}
	time.Sleep(quiet)
	cancel()
	wg.Wait()
	return int(lost.Load())
}

func detectionOfKith(t *testing.T, c *kithtest.Cluster, n int) (known []time.Duration) {
	for i := range kills {
		victim := kithtest.Names(n)[(i*7+1)%n]
		c.Kill(victim)
		known = append(known, wait(t, "all know of the kill", func() bool {
			for _, node := range c.Nodes() {
				if m, _ := (membership.View{Members: node.Members()}).Find(victim); m.Status != membership.StatusFailed {
					return false
				}
			}
			return true
		}))
		c.Restart(victim)
		c.AwaitAlive()
		time.Sleep(*settle)
	}
	return known
}

func measureMemberlist(t *testing.T, n int, quiet time.Duration) results {
	var f results
	began := time.Now()
	for seed := range uint64(seeds) {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New(seed)
			network.SetDefault(lossy)
			defer network.Close()
			start := time.Now()
			all := startMemberlistCluster(t, network, n)
			wait(t, "all know all", all.all(func(r *memberlistNode) bool { return r.list.NumMembers() == n }))
			f.meet = append(f.meet, time.Since(start))
			if seed == 0 {
				before := all.losses()
				time.Sleep(quiet)
				f.falsePositives = all.losses() - before
				f.known = detectionOfMemberlist(t, all, network)
			}
			for _, r := range all {
				r.list.Shutdown()
			}
			time.Sleep(time.Minute) // memberlist's goroutines end at their next tick
		})
	}
	t.Logf("%v of this machine's time", time.Since(began).Round(time.Millisecond))
	return f
}

func detectionOfMemberlist(t *testing.T, all memberlistCluster, network *memnet.Network) (known []time.Duration) {
	n := len(all)
	for i := range kills {
		v := (i*7 + 1) % n
		dead := all[v]
		all[v] = nil
		dead.host.Kill()
		dead.list.Shutdown()
		known = append(known, wait(t, "all know of the kill", all.all(func(r *memberlistNode) bool { return !r.sees(dead.name) })))
		all.launch(t, network, v)
		if _, err := all[v].list.Join([]string{address(v+1, n)}); err != nil {
			t.Error(err)
		}
		wait(t, "all are back", all.all(func(r *memberlistNode) bool { return r.list.NumMembers() == n }))
		time.Sleep(*settle)
	}
	return known
}
