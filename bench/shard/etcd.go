package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/grafana/ckit/peer"
	"github.com/grafana/ckit/shard"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/kith-go/kith/bench/harness"
)

const (
	// workersPrefix is followed by the address of each registered worker.
	workersPrefix = "/workers/"
	// leaseTTL is the smallest TTL that etcd grants with its default election timeout, in seconds.
	leaseTTL = 2
	// lockRetry is the pause before a worker tries again to take a mutex that another one holds.
	lockRetry = 20 * time.Millisecond
)

// etcdWorker holds a mutex in etcd for each of its shards.
type etcdWorker struct {
	*router
	etcd   *clientv3.Client
	job    workJob
	states sync.Map // of shardState, by shard

	cancel  context.CancelFunc
	running sync.WaitGroup
}

func startEtcd(_ context.Context, s harness.Spec, j *journal) (system, error) {
	var endpoints []string
	for _, m := range s.Members[workers:] {
		endpoints = append(endpoints, m.ClientAddr())
	}

	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	r, err := startRouter(s.Members[s.Node], j, shard.Rendezvous())
	return &etcdWorker{router: r, etcd: client, cancel: func() {}}, err
}

func (w *etcdWorker) work(ctx context.Context, job workJob) error {
	w.job = job
	w.setCount(job.Shards)
	ctx, w.cancel = context.WithCancel(ctx)
	w.running.Go(func() {
		for ctx.Err() == nil {
			log.Print("the session has ended: ", w.runSession(ctx))
			time.Sleep(retryDelay)
		}
	})
	return nil
}

// stop stops serving, and then revokes the lease, which releases all mutexes in one change.
func (w *etcdWorker) stop() {
	w.cancel()
	w.running.Wait()
	w.close()
	w.etcd.Close()
}

// runSession registers the worker and holds its shards until the session or ctx ends.
func (w *etcdWorker) runSession(ctx context.Context) error {
	session, err := concurrency.NewSession(w.etcd, concurrency.WithTTL(leaseTTL))
	if err != nil {
		return err
	}
	defer session.Close()

	held := &etcdShards{worker: w, session: session, holders: make([]etcdHolder, w.count())}
	defer held.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(session.Ctx(), cancel)()
	held.ctx = ctx

	key := workersPrefix + w.self.ClientAddr()
	if _, err := w.etcd.Put(ctx, key, "", clientv3.WithLease(session.Lease())); err != nil {
		return err
	}
	list, err := w.etcd.Get(ctx, workersPrefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}

	registered := make(map[string]peer.Peer)
	register := func(kv *mvccpb.KeyValue) {
		addr := string(kv.Key[len(workersPrefix):])
		registered[string(kv.Key)] = peer.Peer{Name: addr, Addr: addr, State: peer.StateParticipant}
	}
	for _, kv := range list.Kvs {
		register(kv)
	}
	held.assign(registered)

	for changes := range w.etcd.Watch(ctx, workersPrefix, clientv3.WithPrefix(), clientv3.WithRev(list.Header.Revision+1)) {
		for _, e := range changes.Events {
			if e.Type == clientv3.EventTypePut {
				register(e.Kv)
			} else {
				delete(registered, string(e.Kv.Key))
			}
		}

		if _, ok := registered[key]; !ok {
			return concurrency.ErrSessionExpired
		}
		held.assign(registered)
	}
	return ctx.Err()
}

// etcdShards are the mutexes of one session.
type etcdShards struct {
	worker  *etcdWorker
	session *concurrency.Session
	ctx     context.Context // ends with the session
	holders []etcdHolder    // by shard
	running sync.WaitGroup
}

// etcdHolder is the latest goroutine that has held a mutex, or waited for it.
type etcdHolder struct {
	release context.CancelFunc // nil if it has been called
	done    chan struct{}
}

// assign takes and releases mutexes as the hash of these workers says.
func (s *etcdShards) assign(registered map[string]peer.Peer) {
	s.worker.sharder.SetPeers(slices.Collect(maps.Values(registered)))

	for index, last := range s.holders {
		switch wanted := s.worker.wants(index); {
		case !wanted && last.release != nil:
			last.release()
			s.holders[index].release = nil
		case wanted && last.release == nil:
			ctx, release := context.WithCancel(s.ctx)
			done := make(chan struct{})
			s.holders[index] = etcdHolder{release, done}
			s.running.Go(func() {
				defer close(done)
				if last.done != nil {
					<-last.done // a session has one key for each mutex
				}
				s.hold(ctx, index)
			})
		}
	}
}

// hold serves a shard from when it has the mutex until ctx ends.
func (s *etcdShards) hold(ctx context.Context, index int) {
	mutex := concurrency.NewMutex(s.session, fmt.Sprintf("/shards/%d", index))

	// The request is never canceled: its key could be written after the deletion below, and would then
	// block the shard for good.
	err := mutex.TryLock(s.ctx)
	for ; err != nil && ctx.Err() == nil; err = mutex.TryLock(s.ctx) {
		time.Sleep(lockRetry)
	}

	if err == nil && s.worker.load(ctx, index) == nil {
		s.worker.setOwned(index, true)
		<-ctx.Done()
		s.worker.setOwned(index, false)
		s.worker.states.Delete(index)
	}

	// An attempt that has failed may have written the key, too. The end of the session deletes it.
	for s.ctx.Err() == nil {
		if _, err := s.worker.etcd.Delete(s.ctx, fmt.Sprintf("/shards/%d/%x", index, s.session.Lease())); err == nil {
			return
		}
		time.Sleep(retryDelay)
	}
}
