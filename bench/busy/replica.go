package main

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// The systems, as the output names them.
const (
	kith        = "kith"
	etcd        = "etcd"
	etcdDefault = "etcd-60s"
	without     = "without" // the program without kith
)

var rivals = []string{etcd, etcdDefault}

// etcdTTLs are in seconds.
var etcdTTLs = map[string]int{etcd: 5, etcdDefault: 60}

// workName is the name of the set of shards, and the subject of the handler.
const workName = "work"

// registry lists the child processes and their jobs.
var registry = harness.Registry[*replica]{
	Kinds: map[string]func(context.Context, harness.Spec) (*replica, func(), error){
		kith: func(ctx context.Context, s harness.Spec) (*replica, func(), error) {
			node, stop, err := servers.StartKithWithAPI(ctx, s, slog.Default())
			return newReplica(s, node), stop, err
		},
		without: func(_ context.Context, s harness.Spec) (*replica, func(), error) {
			return newReplica(s, nil), func() {}, nil
		},
		etcd: func(ctx context.Context, s harness.Spec) (*replica, func(), error) {
			stop, err := servers.StartEtcd(ctx, s)
			return newReplica(s, nil), stop, err
		},
	},
	Jobs: map[string]func() harness.Job[*replica]{
		"prepare": func() harness.Job[*replica] { return new(prepareJob) },
		"start":   func() harness.Job[*replica] { return new(startJob) },
		"observe": func() harness.Job[*replica] { return new(observeJob) },
		"acquire": func() harness.Job[*replica] { return new(acquireJob) },
	},
}

// replica is the busy program. It serves one trial, and its goroutines end when it is killed.
type replica struct {
	harness.NoProber
	spec harness.Spec
	node *servers.KithNode // nil in a process without kith

	locks   map[string]context.Context // by system; each ends when its lock is lost
	live    *cell
	load    load
	started chan struct{} // closed when load is set

	units, shards, stoppedShards atomic.Int64
}

func newReplica(s harness.Spec, node *servers.KithNode) *replica {
	return &replica{spec: s, node: node, locks: make(map[string]context.Context), started: make(chan struct{})}
}

// Probe implements [harness.Prober]. The other processes are ready when they have started.
func (r *replica) Probe(ctx context.Context, _ int) error {
	if r.node == nil {
		return nil
	}
	return r.node.Ready(ctx)
}

// Leader implements [harness.Prober], for a replica with kith.
func (r *replica) Leader(ctx context.Context, node int) (int, error) { return r.node.Leader(ctx, node) }

func (r *replica) work(units int) {
	compute(units)
	r.units.Add(int64(units))
}

// lockName returns the name of a replica's lock. Its directory is new in each trial.
func lockName(m harness.Member, system string) string { return system + m.Dir }

// prepareJob takes the locks and shards. Its result is the URL of the replica's web server.
type prepareJob struct {
	Load   load
	Shards int
	Etcd   []harness.Member // nil: take no locks there
}

// Run implements [harness.Job].
func (j *prepareJob) Run(ctx context.Context, r *replica) (any, error) {
	runtime.GOMAXPROCS(j.Load.Processors)
	if r.node != nil {
		if err := r.useKith(ctx, j.Shards); err != nil {
			return nil, err
		}
	}
	if j.Etcd != nil {
		if err := r.useEtcd(ctx, j.Etcd); err != nil {
			return nil, err
		}
	}
	if j.Load.Kind == garbage {
		r.live = fillHeap()
	}

	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go http.Serve(ln, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { r.work(requestUnits) }))
	return "http://" + ln.Addr().String(), nil
}

func (r *replica) useKith(ctx context.Context, shards int) error {
	held, err := r.node.Lock(lockName(r.spec.Members[r.spec.Node], kith)).Acquire(ctx)
	if err != nil {
		return err
	}
	r.locks[kith] = held.Context()

	go r.node.Shards(workName, shards).Run(ctx, func(ctx context.Context, s *shard.Shard) error {
		r.runShard(ctx, s, shards)
		return nil
	})
	return r.node.Handle(workName, func(context.Context, transport.Message) (transport.Message, error) {
		r.work(requestUnits)
		return transport.Message{}, nil
	})
}

// runShard blocks until s, which is one of so many shards, moves or is lost.
func (r *replica) runShard(ctx context.Context, s *shard.Shard, shards int) {
	r.shards.Add(1)
	defer r.shards.Add(-1)

	select {
	case <-s.Draining(): // the workers are still joining
		return
	case <-r.started:
	}

	if r.load.Kind == sharded && r.load.Goroutines > 0 {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go r.load.repeat(ctx, s.Index(), shards, func() { r.work(1) })
	}
	<-s.Draining()
	r.stoppedShards.Add(1)
}

func (r *replica) useEtcd(ctx context.Context, members []harness.Member) error {
	for _, system := range rivals {
		session, err := lockEtcd(ctx, members, system, r.spec.Members[r.spec.Node])
		if err != nil {
			return err
		}
		r.locks[system] = session.Ctx()
	}
	return nil
}

// lockEtcd blocks until a new client has the lock of a replica. The client is closed when ctx ends.
func lockEtcd(ctx context.Context, members []harness.Member, system string, of harness.Member) (*concurrency.Session, error) {
	clients := servers.NewEtcdClients(harness.Spec{Members: members, Conns: 1})
	pool, err := clients.Pool(0, 1)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, clients.Close)

	session, err := concurrency.NewSession(pool[0], concurrency.WithTTL(etcdTTLs[system]))
	if err != nil {
		return nil, err
	}
	return session, concurrency.NewMutex(session, lockName(of, system)).Lock(ctx)
}

// startJob schedules a load, and does not wait for it.
type startJob struct{ Load load }

// Run implements [harness.Job].
func (j *startJob) Run(ctx context.Context, r *replica) (any, error) {
	r.load = j.Load
	close(r.started)

	var step func()
	switch r.load.Kind {
	case sharded, web: // the shards and the clients exist
		return nil, nil
	case computing:
		step = func() { r.work(1) }
	case garbage:
		step = func() {
			allocate(1000)
			r.units.Add(1)
		}
	case handlers:
		next := r.spec.Members[(r.spec.Node+1)%len(r.spec.Members)].Name
		step = func() {
			if _, err := r.node.Request(ctx, next, workName, nil); err != nil {
				time.Sleep(100 * time.Millisecond)
			}
		}
	}

	for i := range r.load.total() {
		go r.load.repeat(ctx, i, r.load.total(), step)
	}
	return nil, nil
}

// observation is the state of a replica.
type observation struct {
	Lost                         map[string]bool // by system: its lock, or a shard
	Units, Shards, StoppedShards int64
	FailedMembers                int
	Term                         uint64
	Delay, TTL                   time.Duration // TTL is 0 unless it is stretched
}

// observeJob returns an observation.
type observeJob struct{}

// Run implements [harness.Job].
func (*observeJob) Run(_ context.Context, r *replica) (any, error) {
	o := observation{
		Lost:          make(map[string]bool),
		Units:         r.units.Load(),
		Shards:        r.shards.Load(),
		StoppedShards: r.stoppedShards.Load(),
	}
	for system, held := range r.locks {
		o.Lost[system] = held.Err() != nil || system == kith && o.StoppedShards > 0
	}

	if r.node != nil {
		s := r.node.Status()
		o.FailedMembers, o.Term = s.Failed, s.Consensus.Term
		o.Delay, o.TTL = s.Consensus.SchedulingDelay, s.Consensus.StretchedTTL
	}
	return o, nil
}

// acquireJob waits for a lock of kith.
type acquireJob struct{ Name string }

// Run implements [harness.Job].
func (j *acquireJob) Run(ctx context.Context, r *replica) (any, error) {
	_, err := r.node.Lock(j.Name).Acquire(ctx)
	return nil, err
}
