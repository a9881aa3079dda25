package service_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/node/services"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/service"
	"github.com/kith-go/kith/transport"
)

func TestMain(m *testing.M) { leak.Main(m) }

func virtual(t *testing.T, nodes int, fn func(t *testing.T, c *kithtest.Cluster)) {
	kithtest.Virtual(t, nodes, kithtest.Options{Seed: 1}, fn)
}

// register registers an instance of the service api. The node ends it.
func register(t *testing.T, node *kith.Node, cfg service.Config) *service.Registration {
	t.Helper()
	r, err := node.Services().Register(t.Context(), "api", cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// summary returns the addresses of a view, those that have withdrawn with their reasons.
func summary(v service.View) string {
	words := v.Addresses()
	for _, i := range v.Withdrawn {
		words = append(words, fmt.Sprintf("(%s %s)", i.Address, i.Reason))
	}
	if v.Stale {
		words = append(words, "stale")
	}
	return strings.Join(words, " ")
}

// expect checks the summary of the service api.
func expect(t *testing.T, node *kith.Node, want string) service.View {
	t.Helper()
	v, err := node.Services().Get(t.Context(), "api")
	if got := summary(v); err != nil || got != want {
		t.Fatalf("%s lists %q, %v; want %q", node.Name(), got, err, want)
	}
	return v
}

// watch follows the service api until the node ends. seen returns the summaries since its last call.
func watch(node *kith.Node) (seen func() []string) {
	var mu sync.Mutex
	var all []string
	go func() {
		for v, err := range node.Services().Watch(context.Background(), "api") {
			mu.Lock()
			if all = append(all, summary(v)); err != nil {
				all[len(all)-1] = err.Error()
			}
			mu.Unlock()
		}
	}()
	time.Sleep(time.Second)

	return func() (since []string) {
		mu.Lock()
		defer mu.Unlock()
		since, all = all, nil
		return since
	}
}

// logBuffer is the destination of a logger.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

func (b *logBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), text)
}

func hasProblem(node *kith.Node, text string) bool {
	return slices.ContainsFunc(node.Status().Problems, func(p string) bool { return strings.Contains(p, text) })
}

func TestRegisterListAndClose(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node, ctx := c.Node("alpha"), t.Context()
		seen := watch(node)

		labels := map[string]string{"zone": "a"}
		second := register(t, node, service.Config{Address: "b:2", Labels: labels})
		labels["zone"] = "changed"
		time.Sleep(time.Second)
		register(t, node, service.Config{Address: "A:1"})

		got := expect(t, node, "a:1 b:2").Instances[1]
		if got.Node != "alpha" || got.Labels["zone"] != "a" || time.Since(got.Since).Round(time.Second) != time.Second {
			t.Errorf("the instance is %+v", got)
		}
		if err := second.Err(); err != nil || !node.Status().Healthy() {
			t.Errorf("Err is %v, and the problems are %q", err, node.Status().Problems)
		}
		if _, err := node.Services().Register(ctx, "api", service.Config{Address: "a:1"}); !errors.Is(err, group.ErrTaken) {
			t.Errorf("the same address again: %v", err)
		}

		// Neither a service with a longer name nor other groups disturb the watch or the list.
		if _, err := node.Services().Register(ctx, "api2", service.Config{Address: "a:1"}); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"api", "service/api/x"} {
			if _, err := node.Group(name).Join(ctx); err != nil {
				t.Fatal(err)
			}
		}
		if all, err := node.Services().List(ctx); err != nil || len(all) != 2 || all[0].Name != "api" || all[1].Name != "api2" {
			t.Errorf("the list is %+v, %v", all, err)
		}

		time.Sleep(time.Second)
		if err := errors.Join(second.Close(), second.Close()); err != nil || !errors.Is(second.Err(), service.ErrNotRegistered) {
			t.Errorf("Close: %v; Err: %v", err, second.Err())
		}
		expect(t, node, "a:1")

		time.Sleep(time.Second)
		if got, want := seen(), []string{"", "b:2", "a:1 b:2", "a:1"}; !slices.Equal(got, want) {
			t.Errorf("the watch saw %q, want %q", got, want)
		}

		c.Kill("alpha")
		time.Sleep(time.Second)
		if got := seen(); len(got) != 1 || !strings.Contains(got[0], kith.ErrClosed.Error()) {
			t.Errorf("after the end of the node, the watch saw %q", got)
		}
		if _, err := node.Services().Register(ctx, "api", service.Config{Address: "c:3"}); !errors.Is(err, kith.ErrClosed) {
			t.Errorf("after the end of the node: %v", err)
		}
	})
}

func TestInvalidInput(t *testing.T) {
	registry := service.NewRegistry(service.Backend{}) // which must not be used
	for want, cfg := range map[string]service.Config{
		`the address ":80" names no host`: {Address: ":80"},
		`the label "a.b" needs a name`:    {Address: "a:1", Labels: map[string]string{"a.b": ""}},
		`is negative`:                     {Address: "a:1", Interval: -1},
	} {
		_, err := registry.Register(t.Context(), "api", cfg)
		if !errors.Is(err, service.ErrInvalid) || kith.OutcomeOf(err) != kith.NotDone || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	_, registerErr := registry.Register(t.Context(), "a/b", service.Config{Address: "a:1"})
	_, getErr := registry.Get(t.Context(), "")
	var watchErr error
	for _, watchErr = range registry.Watch(t.Context(), "a b") {
	}
	for _, err := range []error{registerErr, getErr, watchErr} {
		if !errors.Is(err, service.ErrInvalid) {
			t.Errorf("an invalid name: %v", err)
		}
	}
}

func TestOtherMembersOfTheGroup(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		for i, data := range []string{
			`{"address":"a:1","labels":{"run":"old"}}`,
			`{"address":"a:1","labels":{"run":"new"}}`,
			`{"address":"a:1","withdrawn":"standby"}`,
			`{"address":"b:1","withdrawn":"first"}`,
			`{"address":"b:1","withdrawn":"second"}`,
			`{"address":":1"}`,
			`c:1`,
		} {
			if _, err := node.Group("service/api").Join(t.Context(), group.Name(fmt.Sprint("m", i)), group.Data([]byte(data))); err != nil {
				t.Fatal(err)
			}
		}

		v, err := node.Services().Get(t.Context(), "api")
		if err != nil || len(v.Instances) != 1 || v.Instances[0].Labels["run"] != "new" || len(v.Withdrawn) != 3 {
			t.Fatalf("got %+v, %v", v, err)
		}
		for i, want := range []string{`"m5" is not a registration: the address ":1"`, `"m6" is not a registration: its data is not JSON`, "second"} {
			if got := v.Withdrawn[i].Reason; !strings.Contains(got, want) {
				t.Errorf("the reason is %q, want %q", got, want)
			}
		}
	})
}

// nilError panics when it is a nil pointer in an error.
type nilError struct{ text string }

func (e *nilError) Error() string { return e.text }

// The owner can ask for problems after Close has returned, until the goroutine has ended.
func TestClosedRegistrationIsNoProblem(t *testing.T) {
	var owner sync.WaitGroup
	defer owner.Wait()
	var problems func() []string
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()

	registry := service.NewRegistry(service.Backend{
		Join: func(ctx context.Context, _, _ string, _ []byte, _ time.Duration) (service.Member, error) {
			giveUp()
			<-ctx.Done()
			return service.Member{}, ctx.Err()
		},
		Temporary: func(error) bool { return true },
		Go: func(keep func(context.Context), report func() []string) error {
			problems = report
			owner.Go(func() { keep(t.Context()) })
			return nil
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	if _, err := registry.Register(ctx, "api", service.Config{Address: "a:1"}); err == nil || problems() != nil {
		t.Errorf("got %v and the problems %q, want an error and none", err, problems())
	}
}

func TestWithdrawsWhileUnhealthy(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		for reason, fault := range map[string]func(ctx context.Context, over <-chan struct{}) error{
			"no database": func(context.Context, <-chan struct{}) error { return errors.New("no\ndatabase") },

			"no reason given":                      func(context.Context, <-chan struct{}) error { return errors.New("") },
			"the health check panicked: oops":      func(context.Context, <-chan struct{}) error { panic("oops") },
			"the health check panicked: runtime":   func(context.Context, <-chan struct{}) error { return (*nilError)(nil) },
			"the health check ended its goroutine": func(context.Context, <-chan struct{}) error { runtime.Goexit(); return nil },
			"the health check took longer than 3s": func(_ context.Context, over <-chan struct{}) error { <-over; return nil },
			"the health check took longer":         func(ctx context.Context, _ <-chan struct{}) error { <-ctx.Done(); return nil },
		} {
			var sick atomic.Bool
			var calls atomic.Int32
			var log logBuffer
			over := make(chan struct{})
			r := register(t, node, service.Config{Address: "a:1", Failures: 1, Logger: log.logger(), Health: func(ctx context.Context) error {
				defer calls.Add(-1)
				if calls.Add(1) > 1 {
					t.Errorf("%s: two calls at a time", reason)
				}
				if sick.Load() {
					return fault(ctx, over)
				}
				return nil
			}})
			expect(t, node, "a:1")

			sick.Store(true)
			time.Sleep(service.DefaultInterval + service.DefaultTimeout + time.Second/2)
			for range 2 {
				v, err := node.Services().Get(t.Context(), "api")
				if err != nil || !strings.HasPrefix(summary(v), "(a:1 "+reason) {
					t.Errorf("%s: the list is %q, %v", reason, summary(v), err)
				}
				if !errors.Is(r.Err(), service.ErrWithdrawn) || !hasProblem(node, "the service api at a:1 is withdrawn: "+reason) {
					t.Errorf("%s: Err is %v, and the problems are %q", reason, r.Err(), node.Status().Problems)
				}
				time.Sleep(10 * time.Second)
			}

			sick.Store(false)
			close(over)
			time.Sleep(service.DefaultInterval + service.DefaultTimeout + time.Second/2)
			expect(t, node, "a:1")
			if r.Close(); log.count("\n") != 2 || log.count("service withdrawn") != 1 || !node.Status().Healthy() {
				t.Errorf("%s: the problems are %q, and the log is\n%s", reason, node.Status().Problems, &log.text)
			}
		}
	})
}

func TestUnhealthyFromTheStart(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		seen := watch(node)
		c.BlockLog("alpha")
		defer c.Heal()

		r := register(t, node, service.Config{Address: "a:1", Health: func(ctx context.Context) error {
			<-node.Context().Done()
			return nil
		}})
		time.Sleep(time.Second)

		began := time.Now()
		if err := r.Close(); err != nil || time.Since(began) > time.Second/10 {
			t.Errorf("with a check that hangs, Close took %v: %v", time.Since(began), err)
		}
		time.Sleep(time.Second)
		if got, want := seen(), []string{"", "(a:1 the health check took longer than 3s)", ""}; !slices.Equal(got, want) {
			t.Errorf("the watch saw %q, want %q", got, want)
		}
	})
}

// TestFlapping: a check that fails every few calls changes nothing.
func TestFlapping(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		var log logBuffer
		calls := 0
		r := register(t, node, service.Config{Address: "a:1", Logger: log.logger(), Interval: time.Second / 10, Health: func(context.Context) error {
			if calls++; calls%5 == 0 {
				return fmt.Errorf("call %d", calls)
			}
			return nil
		}})
		before := expect(t, node, "a:1").Revision

		time.Sleep(2 * time.Minute)
		v, err := node.Services().Get(t.Context(), "api")
		r.Close()
		if writes := v.Revision - before; err != nil || len(v.Instances) != 1 || writes > 0 || log.count("\n") > 0 {
			t.Errorf("%d checks caused %d writes and %d records; the list is %q, %v", calls, writes, log.count("\n"), summary(v), err)
		}
	})
}

func TestFallback(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node, down := c.Node("alpha"), errors.New("down")
		add := func(address string, next, later error) *service.Registration {
			return register(t, node, service.Config{Address: address, Health: func(context.Context) (err error) {
				err, next = next, later
				return err
			}})
		}
		add("a:1", nil, down)
		add("b:1", down, down)
		add("c:1", nil, fmt.Errorf("upgrade: %w", service.ErrMaintenance))
		closed := add("d:1", nil, down)

		time.Sleep(5 * time.Second)
		closed.Close()
		if v := expect(t, node, "(a:1 down) (b:1 down) (c:1 maintenance)"); len(v.Fallback) != 1 || v.Fallback[0].Address != "a:1" {
			t.Errorf("the fallback is %+v", v.Fallback)
		}
	})
}

func TestBurstOfChangesSharesViews(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		const instances = 200
		node := c.Node("alpha")
		seen := watch(node)
		for i := range instances {
			register(t, node, service.Config{Address: fmt.Sprint("a:", i+1)})
			time.Sleep(time.Millisecond)
		}

		time.Sleep(time.Second)
		views := seen()
		if last := strings.Fields(views[len(views)-1]); len(views) > instances/4 || len(last) != instances {
			t.Errorf("there were %d views, and the last has %d instances", len(views), len(last))
		}

		register(t, node, service.Config{Address: "b:1"})
		if time.Sleep(time.Millisecond); len(seen()) == 0 {
			t.Error("a single change is delayed")
		}
	})
}

func TestSimilarNameWakesNoWatch(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node := c.Node("alpha")
		var views atomic.Int32
		go func() {
			for range (services.Reader{Replica: node.Sys()}).Watch(t.Context(), "ap", nil) {
				views.Add(1)
			}
		}()

		time.Sleep(5 * time.Second)
		register(t, node, service.Config{Address: "a:1"})
		time.Sleep(time.Second)
		if n := views.Load(); n != 1 {
			t.Errorf("the watch has read %d views, want 1", n)
		}
	})
}

func TestReturnsAfterPartition(t *testing.T) {
	virtual(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		alpha, charlie, observer := c.Node("alpha"), c.Node("charlie"), c.AddObserver("oscar")
		var log logBuffer
		var sick atomic.Bool
		register(t, alpha, service.Config{Address: "a:1"})
		r := register(t, charlie, service.Config{Address: "c:1", Logger: log.logger()})
		register(t, observer, service.Config{Address: "o:1"})
		register(t, observer, service.Config{Address: "o:2", Health: func(context.Context) error {
			if sick.Load() {
				return errors.New("sick")
			}
			return nil
		}})
		time.Sleep(time.Second)
		inside, outside := watch(alpha), watch(observer)

		c.Partition([]string{"charlie", "oscar"})
		time.Sleep(10 * time.Second)
		sick.Store(true)
		if got, want := outside(), []string{"a:1 c:1 o:1 o:2", "a:1 c:1 o:1 o:2 stale"}; !slices.Equal(got, want) {
			t.Errorf("the observer saw %q, want %q", got, want)
		}

		time.Sleep(10 * time.Second)
		expect(t, alpha, "a:1")
		if !errors.Is(r.Err(), service.ErrNotRegistered) || !hasProblem(charlie, "api at c:1 is not registered") {
			t.Errorf("Err is %v, and the problems are %q", r.Err(), charlie.Status().Problems)
		}
		checkCutOff(t, charlie)

		inside()
		c.Heal()
		time.Sleep(10 * time.Second)
		const want = "a:1 c:1 o:1 (o:2 sick)"
		expect(t, alpha, want)
		if got := outside(); len(got) == 0 || got[len(got)-1] != want {
			t.Errorf("the observer saw %q", got)
		}
		if got := inside(); slices.ContainsFunc(got, func(s string) bool { return strings.Contains(s, "o:2") && !strings.Contains(s, "sick") }) {
			t.Errorf("an instance has returned with its former health: %q", got)
		}
		if r.Err() != nil || log.count("\n") != 2 || log.count("service registered") != 1 {
			t.Errorf("Err is %v, and the log is\n%s", r.Err(), &log.text)
		}
	})
}

// checkCutOff checks that a node without a majority passes no list off as current.
func checkCutOff(t *testing.T, node *kith.Node) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if v, err := node.Services().Stale().Get(ctx, "api"); err != nil || !v.Stale || len(v.Instances) == 0 {
		t.Errorf("its own copy is %q, %v", summary(v), err)
	}
	if _, err := node.Services().Get(ctx, "api"); !errors.Is(err, kith.ErrNoQuorum) {
		t.Errorf("Get: %v", err)
	}

	ctx, cancel = context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := node.Services().Register(ctx, "api", service.Config{Address: "late:1"}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Register: %v", err)
	}
}

func TestReturnsAfterRevocationAndQuota(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		node, ctx := c.Node("alpha"), t.Context()
		var log logBuffer
		r := register(t, node, service.Config{Address: "a:1", Logger: log.logger()})

		// Another member takes the only slot as soon as it is free.
		g := node.Group("service/api")
		old, err := g.Leader(ctx)
		if err != nil {
			t.Fatal(err)
		}
		other, err := g.Join(ctx, group.Data([]byte(`{"address":"b:1"}`)))
		if err = errors.Join(err, node.SetLimits(ctx, kith.Limits{QueueSlots: 1}), g.Revoke(ctx, old.Token)); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Minute)
		expect(t, node, "b:1")
		if !errors.Is(r.Err(), group.ErrFull) {
			t.Errorf("Err is %v", r.Err())
		}

		other.Leave(ctx)
		time.Sleep(3 * time.Second)
		if expect(t, node, "a:1"); log.count("\n") != 2 {
			t.Errorf("the log is\n%s", &log.text)
		}
	})
}

// TestNodeStops: a node that leaves removes its instances before it waits for work in progress.
func TestNodeStops(t *testing.T) {
	virtual(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		c.AwaitAlive()
		register(t, bravo, service.Config{Address: "b:1"})
		register(t, c.Node("charlie"), service.Config{Address: "c:1"})

		var working sync.WaitGroup
		bravo.Handle("slow", func(context.Context, transport.Message) (transport.Message, error) {
			time.Sleep(2 * time.Second) // ends during the stop, before its DrainTimeout is over
			return transport.Message{}, nil
		})
		working.Go(func() {
			if _, err := alpha.Request(t.Context(), "bravo", "slow", nil); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Second)

		working.Go(func() { c.Leave("bravo") })
		time.Sleep(time.Second / 10)
		expect(t, alpha, "c:1")
		working.Wait()
		expect(t, alpha, "c:1")

		c.Restart("bravo")
		c.AwaitAlive()
		c.Kill("charlie")
		time.Sleep(10 * time.Second)
		expect(t, alpha, "")
	})
}
