package replica_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/replicatest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/service"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// kind is a kind of work. A feature that runs work adds a row to kinds.
type kind struct {
	name string
	// add adds the work to a replica. The work records where it runs with w.run or w.job.
	add func(w *workload, r *replica.Replica)
	// where returns the nodes that do the work. Nil means those that w.run and w.job have recorded.
	where func(w *workload) []string

	pieces  int  // how many always run, at rest; 0 if that varies
	stays   bool // only a removal or a stop ends it
	returns bool // to a node whose drain has ended
}

var kinds = []kind{
	{name: "Lead", pieces: 1, add: func(w *workload, r *replica.Replica) {
		r.Lead(r.Node().Group("plain"), 1, func(ctx context.Context) error { return w.run(ctx, r, "") })
	}},
	{name: "Lead by PID", pieces: 1, returns: true, add: func(w *workload, r *replica.Replica) {
		g := r.Node().Group("ordered", group.ByPID(1), group.Preempt(5*time.Second))
		r.Lead(g, 1, func(ctx context.Context) error { return w.run(ctx, r, "") })
	}},
	{name: "Each", pieces: 16, returns: true, add: func(w *workload, r *replica.Replica) {
		keys := kv.Typed[int](r.Node().KV(), "feeds/", nil)
		for i := range 16 {
			w.once(r, func(ctx context.Context) error { _, err := keys.Set(ctx, fmt.Sprint(i), i); return err })
		}
		replica.Each(r, "feeds", keys, func(ctx context.Context, key string, _ int) error { return w.run(ctx, r, key) })
	}},
	{name: "shards", pieces: 8, returns: true, add: func(w *workload, r *replica.Replica) {
		r.Go(func(ctx context.Context) error {
			return r.Node().Shards("plain", 8).Run(ctx, func(ctx context.Context, s *shard.Shard) error {
				return w.own(ctx, r, s)
			})
		})
	}},
	{name: "journals", pieces: 4, returns: true, add: addJournals},
	{name: "schedules", add: addSchedule, where: func(w *workload) []string {
		leader, _ := w.witness().Group(cron.Prefix + "report").Leader(context.Background())
		return []string{leader.Node}
	}},
	{name: "services", returns: true, add: func(w *workload, r *replica.Replica) {
		_, err := r.Node().Services().Register(r.Node().Context(), "api", service.Config{Address: r.Node().Name() + ":80"})
		w.check(err)
	}, where: func(w *workload) (nodes []string) {
		view, _ := w.witness().Services().Get(context.Background(), "api")
		for _, instance := range view.Instances {
			nodes = append(nodes, instance.Node)
		}
		return nodes
	}},
	{name: "Call", returns: true, add: addCalls},
	{name: "jobs", returns: true, add: addJobs},
	{name: "Accept", stays: true, returns: true, add: func(w *workload, r *replica.Replica) {
		r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
			for !wakeup.IsClosed(stop) {
				w.job(ctx, r.Node(), 25*time.Second)
			}
			return nil
		})
	}},
	{name: "kith run", pieces: 1, add: func(w *workload, r *replica.Replica) {
		addClient(w, r, "client", client.JoinOptions{GiveWay: 1})
	}},
	{name: "kith run by PID", pieces: 1, returns: true, add: func(w *workload, r *replica.Replica) {
		addClient(w, r, "ordered client", client.JoinOptions{GiveWay: 1, ByPID: 1, Preempt: 5 * time.Second})
	}},
}

// cause is a reason why alpha should not work.
type cause struct {
	name string
	// begin returns when the work should have moved. end is nil if alpha is gone by then.
	begin, end func(*shop)
	ready      bool // /readyz passes meanwhile
}

var causes = []cause{
	{
		name:  "drain",
		begin: func(s *shop) { s.drain("alpha"); s.awaitHandOver("alpha") },
		end:   func(s *shop) { s.undrain("alpha") },
	},
	{
		name:  "failing check",
		begin: func(s *shop) { s.sick.Store("alpha", true); time.Sleep(8 * time.Second); s.awaitHandOver("alpha") },
		end:   func(s *shop) { s.sick.Clear() },
		ready: true,
	},
	{name: "omission", begin: func(s *shop) { s.omit("alpha"); s.awaitRemoval("alpha") }},
	{name: "removal", begin: func(s *shop) { s.check(s.remove(context.Background(), "alpha")) }},
	{name: "stop", begin: func(s *shop) { s.Leave("alpha") }},
}

// Each kind of work leaves alpha for each cause, and none is cut off or runs twice.
func TestEveryKindOfWorkWithEveryCause(t *testing.T) {
	long.Test(t)
	for _, c := range causes {
		t.Run(c.name, func(t *testing.T) {
			withShop(t, 4, kinds, func(s *shop) {
				s.wantAtAlpha("at first", func(kind) bool { return true })

				c.begin(s)
				if c.name != "stop" {
					s.wantNoPieces("alpha")
					s.wantReady("alpha", c.ready)
				}
				time.Sleep(10 * time.Second)
				s.wantAtAlpha("during the "+c.name, func(k kind) bool { return k.stays && c.end != nil })

				if c.end != nil {
					c.end(s)
					time.Sleep(90 * time.Second)
					s.wantAtAlpha("after the "+c.name, func(k kind) bool { return k.returns })
					s.wantReady("alpha", true)
				}
			})
		})
	}
}

// A drain takes no work from the last node that can do it.
func TestEveryKindOfWorkRunsIfAllNodesDrain(t *testing.T) {
	long.Test(t)
	withShop(t, 3, kinds, func(s *shop) {
		for _, name := range kithtest.Names(3) {
			s.drain(name)
			s.awaitHandOver(name)
		}
		time.Sleep(30 * time.Second)
		for _, w := range s.work {
			w.wantRunning("while all nodes drain")
		}
	})
}

func addJournals(w *workload, r *replica.Replica) {
	r.Go(func(ctx context.Context) error {
		return r.Node().Shards("counters", 4).Run(ctx, func(ctx context.Context, s *shard.Shard) error {
			owners, err := shard.OpenJournal(ctx, s, func(n *int, more int) { *n += more })
			if err == nil {
				err = owners.Append(ctx, 1)
			}
			if err != nil {
				return err
			}

			owners.Read(func(n *int) {
				if last, _ := w.memo.Swap(s.Index(), *n); last != nil && *n <= last.(int) {
					w.t.Errorf("the journal of shard %d has counted %d owners, after %d", s.Index(), *n, last)
				}
			})
			return w.own(ctx, r, s)
		})
	})
}

// handleJobs adds a function whose calls take a while.
func handleJobs(w *workload, node *kith.Node, subject string, d time.Duration) {
	w.check(node.Handle(subject, func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		w.job(context.WithoutCancel(ctx), node, d) // the caller may stop
		return transport.Message{}, nil
	}))
}

func addSchedule(w *workload, r *replica.Replica) {
	handleJobs(w, r.Node(), "report", 3*time.Second)
	_, err := cron.Add(r.Node().Context(), r.Node(), "@every 4s", "report", nil, cron.Name("report"))
	w.check(err)
}

// addJobs keeps all slots busy: each job adds its successor.
func addJobs(w *workload, r *replica.Replica) {
	q := jobs.New[int](r.Node(), "renders", jobs.Options{})
	for range 8 {
		w.once(r, func(ctx context.Context) error { _, err := q.Add(ctx, 0); return err })
	}
	r.Work(q.Worker(1, func(ctx context.Context, j *jobs.Job[int]) error {
		w.job(ctx, r.Node(), 5*time.Second)
		_, err := q.AddTo(j.Txn, 0)
		return err
	}))
}

// addCalls makes each node call a function, which a node prefers to run itself.
func addCalls(w *workload, r *replica.Replica) {
	handleJobs(w, r.Node(), "render", 2*time.Second)
	r.Go(func(ctx context.Context) error {
		for ctx.Err() == nil {
			if r.Node().Name() == "alpha" && w.aboutToLeave(r.Node()) {
				<-ctx.Done() // nothing waits for the calls that a node makes
			} else if _, err := r.Node().Call(ctx, "render", nil); err != nil {
				wakeup.Sleep(ctx, time.Second)
			}
		}
		return nil
	})
}

// withClient serves the API of a node on a port, and calls use with a client of it.
func (s *shop) withClient(ctx context.Context, node *kith.Node, port int, use func(*client.Client)) error {
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()

	ip := s.cluster.Load().Addr(node.Name())
	host, addr := s.cluster.Load().Network().Host(ip), netip.AddrPortFrom(ip, uint16(port)).String()
	ln, err := host.Listen(ctx, addr)
	if err != nil {
		return err
	}
	serving.Go(func() { _ = httpapi.Serve(ctx, ln, httpapi.New(node, httpapi.Options{Token: "t"})) })

	conns := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }}
	defer conns.CloseIdleConnections()
	c, err := client.New(addr, "t", client.WithTransport(conns))
	if err != nil {
		return err
	}
	defer c.Close()

	use(c)
	return nil
}

// addClient adds a client of the node, which takes the steps of "kith run".
func addClient(w *workload, r *replica.Replica, name string, o client.JoinOptions) {
	node := r.Node()
	run := func(ctx context.Context, c *client.Client) {
		for ok := true; ok; ok = wakeup.Sleep(ctx, 100*time.Millisecond) {
			session, err := c.Session(ctx, client.SessionOptions{TTL: 5 * time.Second, Grace: time.Second})
			if err != nil {
				wakeup.Sleep(ctx, time.Second)
				continue
			}
			if member, err := session.Join(ctx, name, o); err == nil {
				held, cancel := context.WithCancel(member.Context())
				context.AfterFunc(node.Context(), cancel)
				for member.Position() > 0 && wakeup.Sleep(held, 200*time.Millisecond) {
				}
				if held.Err() == nil {
					_ = w.run(held, r, "")
				}
				cancel()
			}

			closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			_ = session.Close(closing) // otherwise it expires
			cancel()
		}
	}
	r.Go(func(ctx context.Context) error {
		return w.withClient(ctx, node, 2033+o.ByPID, func(c *client.Client) { run(ctx, c) })
	})
}

// shop is a cluster whose replicas have a check, and some kinds of work.
type shop struct {
	*kithtest.Cluster
	t    *testing.T
	work []*workload
	sick sync.Map // the nodes whose check fails; with the value hangs, it does not return

	cluster atomic.Pointer[kithtest.Cluster] // the same, for the programs
	over    atomic.Bool                      // the nodes are being closed
}

const hangs = "hangs"

// withShop starts the work on the nodes in the order of their PIDs, and calls test when it has settled.
func withShop(t *testing.T, nodes int, kinds []kind, test func(*shop)) {
	s := &shop{t: t}
	for _, k := range kinds {
		s.work = append(s.work, &workload{shop: s, kind: k, pieces: make(map[string]string), jobs: make(map[string]int)})
	}

	o := replicatest.Options(t, replica.Config{StopTimeout: time.Minute}, func(_ context.Context, r *replica.Replica) error {
		time.Sleep(time.Duration(r.Node().Self().PID) * 2 * time.Second)
		r.Node().RequireForWork("database", func() error {
			if fault, sick := s.sick.Load(r.Node().Name()); sick {
				if fault == hangs {
					<-r.Node().Context().Done()
				}
				return errors.New("it does not answer")
			}
			return nil
		})
		for _, w := range s.work {
			w.add(w, r)
		}
		return r.Wait()
	})
	run := o.Run
	o.Run = func(ctx context.Context, c *kithtest.Cluster, node *kith.Node) error {
		s.cluster.Store(c)
		return run(ctx, c, node)
	}
	o.Logger, o.Conditions.Delay = slog.New(slog.DiscardHandler), time.Millisecond

	kithtest.Virtual(t, nodes, o, func(t *testing.T, c *kithtest.Cluster) {
		defer s.over.Store(true)
		s.Cluster = c
		time.Sleep(40 * time.Second)
		test(s)
	})
}

// witness returns a node that tests leave running.
func (s *shop) witness() *kith.Node { return s.cluster.Load().Node("charlie") }

func (s *shop) check(err error) {
	if s.t.Helper(); err != nil {
		s.t.Error(err)
	}
}

func (s *shop) drain(name string)   { s.check(s.witness().Drain(context.Background(), name)) }
func (s *shop) undrain(name string) { s.check(s.witness().Undrain(context.Background(), name)) }

func (s *shop) drainOf(name string) kith.Drain {
	all, err := s.witness().Drains()
	s.check(err)
	if i := slices.IndexFunc(all, func(d kith.Drain) bool { return d.Node == name }); i >= 0 {
		return all[i]
	}
	return kith.Drain{}
}

// awaitHandOver does what "kith drain --wait" does.
func (s *shop) awaitHandOver(name string) {
	s.Await(name+" to hand its work over", func() bool { d := s.drainOf(name); return d.Confirmed() && len(d.Work) == 0 })
}

func (s *shop) aboutToLeave(node *kith.Node) bool {
	d, _ := node.Duties().Drain.Status()
	return d.Leaves()
}

// omit gives all nodes a list without these peers, as an edit of all files does.
func (s *shop) omit(names ...string) {
	list := s.Peers().Clone()
	for _, name := range names {
		s.check(list.Remove(name))
	}
	for _, node := range s.Nodes() {
		s.check(node.SetPeers(context.Background(), list))
	}
}

func (s *shop) remove(ctx context.Context, name string) error {
	return s.witness().EditPeers(ctx, func(list *peers.Peers) error { return list.Remove(name) })
}

func (s *shop) isListed(name string) bool {
	_, err := s.witness().Peers().Get(name)
	return err == nil
}

func (s *shop) awaitRemoval(name string) {
	time.Sleep(80 * time.Second)
	s.Await("the removal of "+name, func() bool { return !s.isListed(name) })
}

func (s *shop) wantReady(name string, want bool) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := s.Node(name).CheckReady(ctx); (err == nil) != want {
		s.t.Errorf("the readiness probe of %s returns %v", name, err)
	}
}

// wantAtAlpha checks that all work runs, and which kinds alpha does.
func (s *shop) wantAtAlpha(when string, want func(kind) bool) {
	s.t.Helper()
	for _, w := range s.work {
		if nodes := w.wantRunning(when); slices.Contains(nodes, "alpha") != want(w.kind) {
			s.t.Errorf("%s: %s runs on %v", when, w.name, nodes)
		}
	}
}

// wantNoPieces checks that a node runs no leader, shard or key.
func (s *shop) wantNoPieces(name string) {
	s.t.Helper()
	for _, w := range s.work {
		if w.kind.pieces > 0 && slices.Contains(w.nodes(), name) {
			s.t.Errorf("the wait has ended, but %s still runs on %s", w.name, name)
		}
	}
}

// workload records where one kind of work runs.
type workload struct {
	*shop
	kind
	memo sync.Map // for the kind's own use

	mu     sync.Mutex
	pieces map[string]string // the node of each piece
	jobs   map[string]int    // in progress, by node
	starts int               // of pieces
}

// run is a piece of work that runs on one node at a time, until ctx ends. It needs a moment to stop.
func (w *workload) run(ctx context.Context, r *replica.Replica, piece string) error {
	w.mu.Lock()
	if other := w.pieces[piece]; other != "" && !w.over.Load() {
		w.t.Errorf("%s %s begins on %s while it runs on %s", w.name, piece, r.Node().Name(), other)
	}
	w.pieces[piece] = r.Node().Name()
	w.starts++
	w.mu.Unlock()

	<-ctx.Done()
	time.Sleep(100 * time.Millisecond)

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.pieces, piece)
	return nil
}

// own is run for a shard.
func (w *workload) own(ctx context.Context, r *replica.Replica, s *shard.Shard) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { <-s.Draining(); cancel() }()
	return w.run(ctx, r, fmt.Sprint(s.Index()))
}

// job is work that takes d, and then needs the cluster. It must not be cut off.
func (w *workload) job(ctx context.Context, node *kith.Node, d time.Duration) {
	count := func(n int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.jobs[node.Name()] += n; w.jobs[node.Name()] == 0 {
			delete(w.jobs, node.Name())
		}
	}
	count(1)
	defer count(-1)

	wakeup.Sleep(ctx, d)
	if _, err := node.KV().Set(ctx, "done/"+node.Name(), nil); err != nil && !w.over.Load() {
		w.t.Errorf("%s: a job on %s is cut off: %v", w.name, node.Name(), err)
	}
}

// once calls fn during the first set-up of charlie.
func (w *workload) once(r *replica.Replica, fn func(context.Context) error) {
	if r.Node().Name() == "charlie" {
		w.check(fn(r.Node().Context()))
	}
}

// nodes returns the nodes that do the work, sorted.
func (w *workload) nodes() []string {
	if w.where != nil {
		return w.where(w)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	nodes := slices.AppendSeq(slices.Collect(maps.Values(w.pieces)), maps.Keys(w.jobs))
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// wantRunning checks that all of the work runs, and returns where. Jobs have gaps, so it looks twice.
func (w *workload) wantRunning(when string) []string {
	w.t.Helper()
	nodes := w.nodes()
	time.Sleep(100 * time.Millisecond)
	nodes = append(nodes, w.nodes()...)

	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Join(nodes, "") == "" || len(w.pieces) != w.kind.pieces {
		w.t.Errorf("%s: %s runs on %v, with the pieces %v", when, w.name, nodes, w.pieces)
	}
	return nodes
}
