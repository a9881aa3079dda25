package faults_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

// TestRandomForwarding sends HTTP requests for a leader and for shards to random nodes, during a deploy
// and then during faults. No request runs twice or begins without its duty, and none with status 503
// has run. All succeed in the deploy, and after the faults.
func TestRandomForwarding(t *testing.T) {
	forSeeds(t, max(*faultsSeeds/2, 1), func(t *testing.T, seed uint64) {
		chance := rand.New(rand.NewPCG(seed, 0))
		opts := kithtest.Options{Seed: seed, Logger: faultsLogger()}
		opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true } // TLS would double the cost
		opts.Conditions.Delay = time.Duration(chance.IntN(4)) * time.Millisecond

		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			sim.AddObservers(c, chance.IntN(3)/2)

			ctx, stop := context.WithCancel(t.Context())
			f := &forwarding{t: t, cluster: c, ctx: ctx, chance: chance}
			defer f.check()
			defer f.workers.Wait()
			defer stop()
			for _, node := range c.Nodes() {
				f.names = append(f.names, node.Name())
				f.start(node)
			}

			f.underLoad(true, func() { f.deploy(f.victim()) })
			f.underLoad(false, func() {
				for range 3 {
					f.inject(f.victim())
				}
			})

			sim.AwaitReady(t, c)
			for _, name := range f.names {
				for _, path := range forwardedPaths {
					c.Await(path+" succeeds at "+name, func() bool { return f.send(name, "POST", path, 0).Code == http.StatusOK })
				}
			}
		})
	})
}

var forwardedPaths = []string{"/leader", "/keys/a", "/keys/b", "/keys/c", "/keys/d"}

// forwarding is the program, the clients and the history of a seed.
type forwarding struct {
	t       *testing.T
	cluster *kithtest.Cluster
	ctx     context.Context
	chance  *rand.Rand // of the test's goroutine
	names   []string
	workers sync.WaitGroup

	fronts  sync.Map // name to http.Handler, also after its node has stopped
	leaving sync.Map // names that the load balancer avoids
	killed  sync.Map // *kith.Node

	mu       sync.Mutex // guards the fields below
	requests []forwardedRequest
	newest   [forwardedShards + 1]uint64 // the highest token of each shard, and of the leader
}

const forwardedShards = 4

type forwardedRequest struct{ runs, status int }

func (f *forwarding) victim() string { return f.names[f.chance.IntN(len(f.names))] }

func (f *forwarding) sleepUpTo(d time.Duration) { time.Sleep(time.Duration(f.chance.Int64N(int64(d)))) }

func (f *forwarding) deploy(name string) {
	f.sleepUpTo(time.Second)
	f.leaving.Store(name, nil)
	time.Sleep(time.Millisecond)
	_ = f.cluster.Node(name).Leave(f.ctx) // it can run out of time after a fault
	f.start(f.cluster.Restart(name))
	f.leaving.Delete(name)
	f.sleepUpTo(time.Second)
}

func (f *forwarding) inject(name string) {
	f.sleepUpTo(time.Second)
	switch c := f.cluster; f.chance.IntN(6) {
	case 0:
		f.deploy(name)
	case 1:
		f.killed.Store(c.Node(name), nil)
		c.Kill(name)
		f.sleepUpTo(time.Second)
		f.start(c.Restart(name))
	case 2:
		c.Pause(name)
		f.sleepUpTo(9 * time.Second)
		c.Resume(name)
	case 3:
		c.Partition([]string{name})
		f.sleepUpTo(9 * time.Second)
		c.Heal()
	case 4: // messages still reach a node that loses its duties
		for _, other := range c.Nodes() {
			sim.CutControl(c, name, other.Name())
		}
		f.sleepUpTo(9 * time.Second)
		c.Heal()
	case 5:
		c.BlockMessagePort(name)
		f.sleepUpTo(4 * time.Second)
		c.Heal()
	}
}

// start runs the program on a node.
func (f *forwarding) start(node *kith.Node) {
	leaders, set, wait := node.Group("web"), node.Shards("web", forwardedShards), forward.MaxWait(4*time.Second)
	leader := forward.Leader(node, leaders, wait)
	owner := forward.Owner(node, set, func(r *http.Request) string { return r.URL.Path }, wait)

	mux := http.NewServeMux()
	mux.Handle("/leader", leader)
	mux.Handle("/keys/", owner)
	f.fronts.Store(node.Name(), mux)

	f.workers.Go(func() {
		_ = leaders.Lead(f.ctx, 1, func(ctx context.Context) error {
			return leader.Serve(ctx, f.handler(node, forwardedShards, group.MemberOf(ctx).Token()))
		})
	})
	f.workers.Go(func() {
		_ = set.Run(f.ctx, func(ctx context.Context, s *shard.Shard) error {
			return owner.Serve(ctx, f.handler(node, s.Index(), s.Token()))
		})
	})
}

// handler notes the beginning of a duty, and returns its handler.
func (f *forwarding) handler(node *kith.Node, duty int, token uint64) http.HandlerFunc {
	isReplaced := func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()

		f.newest[duty] = max(f.newest[duty], token)
		_, killed := f.killed.Load(node) // in a simulation, its goroutines outlast its ports
		return f.newest[duty] > token && !killed
	}
	isReplaced()

	return func(w http.ResponseWriter, r *http.Request) {
		var id int
		var work time.Duration
		fmt.Sscanf(r.URL.RawQuery, "%d,%d", &id, &work)
		f.mu.Lock()
		f.requests[id].runs++
		f.mu.Unlock()

		want := forwardedShards
		if r.URL.Path != "/leader" {
			want = shard.Of(r.URL.Path, forwardedShards)
		}
		if isReplaced() || duty != want {
			f.t.Errorf("request %d begins on %s without the duty", id, node.Name())
		}

		body, err := io.ReadAll(r.Body)
		if err != nil || !wakeup.Sleep(r.Context(), work) {
			return
		}
		if isReplaced() && r.Context().Err() == nil {
			f.t.Errorf("the context of request %d on %s has outlasted the duty", id, node.Name())
		}
		fmt.Fprintf(w, "%d:%s", id, body)
	}
}

// underLoad sends requests while fn runs, and waits for their replies.
func (f *forwarding) underLoad(mustSucceed bool, fn func()) {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()

	chance := rand.New(rand.NewPCG(f.chance.Uint64(), 1))
	clients.Go(func() {
		for wakeup.Sleep(ctx, time.Duration(chance.IntN(150))*time.Millisecond) {
			name, path := f.names[chance.IntN(len(f.names))], forwardedPaths[chance.IntN(len(forwardedPaths))]
			method, work := []string{"GET", "POST"}[chance.IntN(2)], time.Duration(chance.IntN(900))*time.Millisecond
			if _, leaving := f.leaving.Load(name); leaving && mustSucceed {
				continue
			}

			clients.Go(func() {
				if w := f.send(name, method, path, work); w.Code != http.StatusOK && mustSucceed {
					f.t.Errorf("a request to %s has failed in a deploy: %d %s", name, w.Code, w.Body)
				}
			})
		}
	})
	fn()
}

func (f *forwarding) send(name, method, path string, work time.Duration) *httptest.ResponseRecorder {
	f.mu.Lock()
	id := len(f.requests)
	f.requests = append(f.requests, forwardedRequest{})
	f.mu.Unlock()

	body := ""
	if method == "POST" {
		body = fmt.Sprint("body of ", id)
	}
	w := httptest.NewRecorder()
	front, _ := f.fronts.Load(name)
	front.(http.Handler).ServeHTTP(w, sim.NoError(http.NewRequest(method, fmt.Sprintf("%s?%d,%d", path, id, work), strings.NewReader(body))))
	if w.Code == http.StatusOK && w.Body.String() != fmt.Sprint(id, ":", body) {
		f.t.Errorf("request %d has the reply %q", id, w.Body)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests[id].status = w.Code
	return w
}

func (f *forwarding) check() {
	f.mu.Lock()
	defer f.mu.Unlock()

	statuses := make(map[int]int)
	for id, r := range f.requests {
		if statuses[r.status]++; r.runs > 1 || r.runs > 0 && r.status == http.StatusServiceUnavailable {
			f.t.Errorf("request %d has status %d, and has run %d times", id, r.status, r.runs)
		}
	}
	f.t.Log("requests by status:", statuses)
}
