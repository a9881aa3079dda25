package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	// replyTimeout limits the reply of a replica, which waits for a processor like everything else.
	replyTimeout = 3 * time.Minute
	// idleShards is the number of shards of a replica, unless they are the load.
	idleShards = 16
	// leadTime is how long before the start of a load the replicas learn of it.
	leadTime = 300 * time.Millisecond
)

// trial is three replicas that get one load.
type trial struct {
	*harness.Cluster
	bench *bench
	load  load
	urls  [harness.ClusterSize]string

	clients     sync.WaitGroup // of the web servers
	stopClients context.CancelFunc
}

// newTrial starts replicas of a system, kith or without, and waits until they hold their locks and
// equal shares of the shards. They also take locks at etcdServers, unless that is nil.
func (b *bench) newTrial(system string, l load, etcdServers []harness.Member) (*trial, error) {
	cluster, err := b.startCluster(system)
	if err != nil {
		return nil, err
	}
	t := &trial{Cluster: cluster, bench: b, load: l, stopClients: func() {}}

	share := idleShards
	if l.Kind == sharded {
		share = l.total()
	}
	job := prepareJob{Load: l, Shards: share * harness.ClusterSize, Etcd: etcdServers}
	err = t.each(func(i int, c *harness.Child) error { return c.Call(replyTimeout, "prepare", job, &t.urls[i]) })
	if err != nil || system == without {
		return t, err
	}

	for began := time.Now(); time.Since(began) < harness.StartTimeout; time.Sleep(50 * time.Millisecond) {
		all, err := t.observe()
		if err != nil || !slices.ContainsFunc(all, func(o observation) bool { return o.Shards != int64(share) }) {
			return t, err
		}
	}
	return nil, errors.New("the shards are not spread evenly")
}

func (b *bench) startCluster(system string) (*harness.Cluster, error) {
	dir, err := os.MkdirTemp(b.dir, system)
	if err != nil {
		return nil, err
	}
	return harness.StartCluster(b.supervisor, harness.ClusterConfig{System: system, Dir: dir, Embedded: true})
}

// each calls do for all replicas at the same time.
func (t *trial) each(do func(i int, c *harness.Child) error) error {
	return harness.Parallel(len(t.Servers), len(t.Servers), func(_, i int) error { return do(i, t.Servers[i]) })
}

// start begins the load, which ends so long after its ramp, or with close.
func (t *trial) start(ctx context.Context, hold time.Duration) error {
	ctx, t.stopClients = context.WithCancel(ctx)
	t.load.Start = time.Now().Add(leadTime)
	t.load.End = t.load.Start.Add(t.load.Ramp + hold)

	return t.each(func(i int, c *harness.Child) error {
		l := t.load
		if i >= t.bench.busyReplicas {
			l.Goroutines = 0
		}
		if l.Kind == web {
			browser := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: l.total()}}
			for k := range l.total() {
				t.clients.Go(func() { l.repeat(ctx, k, l.total(), func() { get(ctx, browser, t.urls[i]) }) })
			}
		}
		return c.Call(replyTimeout, "start", startJob{l}, nil)
	})
}

// held returns the time since the end of the ramp, which is negative before.
func (t *trial) held() time.Duration { return time.Since(t.load.Start) - t.load.Ramp }

func (t *trial) observe() ([]observation, error) {
	all := make([]observation, len(t.Servers))
	return all, t.each(func(i int, c *harness.Child) error { return c.Call(replyTimeout, "observe", observeJob{}, &all[i]) })
}

func (t *trial) close() {
	t.stopClients()
	t.clients.Wait()
	for _, c := range t.Servers {
		t.bench.supervisor.Kill(c)
	}
}

// losers returns how many replicas have lost something of a system.
func losers(all []observation, system string) (n int) {
	for _, o := range all {
		if o.Lost[system] {
			n++
		}
	}
	return n
}
