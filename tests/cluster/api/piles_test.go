package api_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/testutil/census"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

var pilesTime = flag.Duration("piles.time", 2*time.Hour, "the virtual time of TestNothingPilesUp")

// visit lets a node and a client come, use everything under a new name, and go. They clean up
// as little as they can.
func visit(t *testing.T, c *kithtest.Cluster, i int) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	ok := func(_ any, err error) { t.Helper(); sim.Must(t, err) }

	alpha, name := c.Node("alpha"), fmt.Sprintf("guest%05d", i)
	come, depart := c.AddObserver, c.Leave
	switch i % 3 {
	case 1:
		depart = c.Kill
	case 2:
		come, depart = c.Add, c.Retire
	}
	guest := come(name)
	sim.Must(t, guest.Ready(ctx))

	client := alpha.Client(name, time.Minute)
	defer client.Close()
	ok(client.Lock(name).Acquire(ctx))
	ok(client.KV().Set(ctx, "ephemeral/"+name, nil, kv.Ephemeral()))
	ok(guest.Group(name).Join(ctx))
	ok(guest.KV().Set(ctx, name, sim.RandomBytes(20<<10), kv.TTL(time.Minute)))
	ok(guest.Event(name).Fire(ctx))
	ok(alpha.Event(name).Wait(ctx, 0))
	sim.Must(t, sim.MustAcquire(t, alpha, "own/"+name).Release(ctx))

	sim.Must(t, guest.Handle(name, func(_ context.Context, m transport.Message) (transport.Message, error) { return m, nil }))
	c.Await("a call", func() bool { _, err := alpha.Call(ctx, name, nil); return err == nil })

	runAllShards(t, c, alpha.Shards(name, 2))
	sim.Must(t, alpha.DrainShards(ctx, name))
	depart(name)
}

// sizesOf returns the sizes of all that a node holds: its state, its files and its memory.
func sizesOf(c *kithtest.Cluster, node *kith.Node) map[string]int {
	const module = "github.com/kith-go/kith/"
	synctest.Wait()
	sizes := census.Take(node, "testing", "reflect", module+"kithtest", module+"internal/raft/state/statepb")

	s := node.Status()
	sizes["goroutines"] = runtime.NumGoroutine()
	sizes["members"] = len(s.Consensus.Members)
	sizes["bytes of state"] = int(s.Consensus.StateBytes)
	sizes["KiB of snapshot"] = int(s.Consensus.SnapshotBytes >> 10)
	sizes["files"] = countFiles(c.Disk(node.Name()).Clone().Mount(), s.Dir)
	return sizes
}

func countFiles(fs disk.FS, dir string) int {
	names, _ := fs.List(dir) // a file has none
	n := len(names)
	for _, name := range names {
		n += countFiles(fs, filepath.Join(dir, name))
	}
	return n
}

// capped are the fields that may grow until they have a fixed size.
var capped = map[string]int{
	"bootstrap.History.Former":           256,
	"connlimit.Limiter.raised":           2560,
	"connlimit.Limiter.reserved":         2 * 2560,
	"consensus.core.peersLists":          64,
	"consensus.servedObservers.reported": 64,
	"doctor.Greetings.last":              256,
	"kithtype.TimelineEvent.Nodes":       12 * 256,
	"link.AddressBook.entries":           4096,
	"membership.memberTable.members":     1 + 64,
	"timeline.ring.events":               12 * 256,
	"transport.Messenger.peers":          1 + 64,
	"transport.departedPeers.byName":     4 * 64,
}

// Names, clients, observers and peers come and go, and no size grows in the second half of the time.
func TestNothingPilesUp(t *testing.T) {
	long.Costly(t)
	options := kithtest.Options{Logger: slog.New(slog.DiscardHandler), SnapshotBytes: 16 << 10}
	kithtest.Virtual(t, 1, options, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		sim.Must(t, alpha.SetLimits(t.Context(), kith.Limits{Events: 10, HistoryEvents: 100}))

		// Logs and buffers grow and shrink, so each half ends with several samples.
		const every, samples, slack = 100 * time.Second, 6, 6
		visits := int(*pilesTime / 2 / every)
		half := func(first int) map[string][]int {
			sizes := make(map[string][]int)
			for i := range visits {
				next := time.After(every)
				visit(t, c, first+i)
				if <-next; i < visits-samples {
					continue
				}
				for field, size := range sizesOf(c, alpha) {
					sizes[field] = append(sizes[field], size)
				}
			}
			return sizes
		}

		before := half(0)
		for field, sizes := range half(visits) {
			if slices.Min(sizes) > max(slices.Max(append(before[field], 0))+slack, capped[field]) {
				t.Errorf("%s has grown from %v to %v", field, before[field], sizes)
			}
		}
		if before["files"][0] == 0 || before["state.history.changes"] == nil {
			t.Errorf("the census has missed the files or the state: %v", before)
		}
	})
}
