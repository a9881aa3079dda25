package enginetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// hubs is the number of hubs of a fleet: its first nodes.
const hubs = 3

// untilIdle is longer than unused connections stay open.
const untilIdle = 25 * time.Second

// fleet is a set of messengers with the engine zmtp, on a network in virtual time.
type fleet struct {
	*testing.T
	net    *memnet.Network
	key    clusterkey.Key
	wrap   func(transport.Engine) transport.Engine // may be nil
	nodes  []*fleetNode                            // the latest run of each
	routes []transport.Route
	log    lockedBuffer
}

type fleetNode struct {
	*transport.Messenger
	name string
	host *memnet.Host
}

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// withFleet runs fn with a fleet of n nodes that have connected to the hubs.
func withFleet(t *testing.T, n int, fn func(f *fleet), options ...func(*fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{T: t, net: memnet.New(1)}
		t.Cleanup(func() { f.net.Close() })
		f.net.SetDefault(memnet.Conditions{Delay: time.Millisecond / 2})
		for _, o := range options {
			o(f)
		}

		for range n {
			f.add()
		}
		f.announce()
		time.Sleep(6 * time.Second)
		fn(f)
	})
}

func keyed(f *fleet) { f.key = clusterkey.New() }

func fleetAddr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 0, byte(i / 250), byte(1 + i%250)})
}

// add starts another node. No node knows of it before announce.
func (f *fleet) add() *fleetNode {
	i := len(f.nodes)
	address := transport.Address{Name: fmt.Sprint("n", i), Endpoint: fmt.Sprintf("tcp://%s:7000", fleetAddr(i))}
	f.routes = append(f.routes, transport.Route{Address: address, OnDemand: i >= hubs})
	f.nodes = append(f.nodes, nil)
	return f.start(i)
}

// start starts a run of the node with this number.
func (f *fleet) start(i int) *fleetNode {
	n := &fleetNode{name: f.routes[i].Name, host: f.net.Host(fleetAddr(i))}
	engine := newZMTP(zmtp.Config{Endpoint: f.routes[i].Endpoint, Key: f.key, Network: n.host})
	if f.wrap != nil {
		engine = f.wrap(engine)
	}

	var err error
	n.Messenger, err = transport.New(transport.Config{
		Name:   n.name,
		Engine: engine,
		Limits: transport.Limits{PublishBacklog: 1 << 20},
		RTT:    func(peer string) (time.Duration, bool) { return time.Duration(len(peer)) * time.Second, true },
		Log:    slog.New(slog.NewTextHandler(&f.log, nil)),
	})
	f.must(err)
	f.Cleanup(func() { n.Close() })
	f.nodes[i] = n
	return n
}

func (f *fleet) announce() {
	for _, n := range f.nodes {
		n.SetRoutes(f.routes)
	}
}

func (f *fleet) kill(n *fleetNode) {
	n.host.Kill()
	n.Close()
}

func (f *fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fleet) ctx() context.Context {
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	f.Cleanup(cancel)
	return ctx
}

// dialed returns the number of connections that n has dialed.
func (n *fleetNode) dialed() (count int) {
	for _, p := range n.Peers() {
		if p.Status().State == transport.Up {
			count++
		}
	}
	return count
}

// checkIdle checks that there are only connections to the hubs.
func (f *fleet) checkIdle() {
	f.Helper()
	for i, n := range f.nodes {
		if want := hubs - max(0, min(hubs-i, 1)); n.dialed() != want {
			f.Errorf("%s has dialed %d connections, want %d", n.name, n.dialed(), want)
		}
	}
}

// call calls a function, and returns the node that ran it and how long that took.
func (f *fleet) call(from *fleetNode, subject string, opts ...transport.CallOption) (string, time.Duration) {
	f.Helper()
	begun := time.Now()
	reply, err := from.Call(f.ctx(), subject, nil, opts...)
	f.must(err)
	return reply.Peer, time.Since(begun)
}

func TestFleetConnectsOnDemand(t *testing.T) {
	withFleet(t, 8, func(f *fleet) {
		f.checkIdle()
		from, to := f.nodes[4], f.nodes[5]
		if s := from.Peer(to.name).Status(); s.State != transport.Idle || s.State.String() != "idle" {
			f.Errorf("before a call: %+v", s)
		}

		_, err := from.Request(f.ctx(), to.name, transport.SubjectPing, nil, transport.FailFast())
		f.must(err)
		if from.dialed() != hubs+1 || to.dialed() != hubs {
			f.Errorf("the caller has dialed %d connections, the receiver %d", from.dialed(), to.dialed())
		}

		replies := 0
		for _, err := range f.nodes[0].RequestAll(f.ctx(), transport.SubjectPing, nil) {
			f.must(err)
			replies++
		}
		if replies != len(f.nodes) {
			f.Errorf("%d replies", replies)
		}

		time.Sleep(untilIdle)
		f.checkIdle()
		if s := from.Peer(to.name).Status(); s.State != transport.Idle || s.Err != nil {
			f.Errorf("after a while: %+v", s)
		}
	}, keyed)
}

// Calls come at every distance from the sweep that closes the connection, also while it checks.
func TestClosingIdleConnectionsLosesNothing(t *testing.T) {
	withFleet(t, 5, func(f *fleet) {
		from, to := f.nodes[3], f.nodes[4]
		arrived := make(chan struct{}, 1)
		f.must(to.Handle("note", func(context.Context, transport.Message) (transport.Message, error) {
			arrived <- struct{}{}
			return transport.Message{}, nil
		}))

		closed := 0
		for offset := -time.Millisecond; offset <= 3*time.Millisecond; offset += time.Millisecond / 4 {
			time.Sleep(untilIdle)
			begun := time.Now()
			f.must(from.Peer(to.name).Await(f.ctx()))
			time.Sleep(time.Until(begun.Add(20*time.Second + offset)))
			if from.dialed() == hubs {
				closed++
			}

			f.must(from.Send(f.ctx(), to.name, "note", nil, transport.FailFast()))
			_, err := from.Request(f.ctx(), to.name, transport.SubjectPing, nil, transport.FailFast())
			f.must(err)
			select {
			case <-arrived:
			case <-time.After(time.Second):
				f.Fatalf("a message %v after the sweep is lost", offset)
			}
		}
		if closed < 2 || closed > 15 {
			f.Errorf("%d of 17 calls came after the connection was closed: the test misses that moment", closed)
		}
	})
}

func TestSlowWorkKeepsItsConnection(t *testing.T) {
	withFleet(t, 7, func(f *fleet) {
		to := f.nodes[3]
		sizes := make(chan int, 1)
		f.must(to.Handle("slow", func(_ context.Context, m transport.Message) (transport.Message, error) {
			time.Sleep(2 * untilIdle)
			return m, nil
		}))
		f.must(to.Handle("note", func(_ context.Context, m transport.Message) (transport.Message, error) {
			sizes <- len(m.Body)
			return transport.Message{}, nil
		}))
		f.must(to.HandleStream("quiet", func(_ context.Context, s *transport.Stream) error {
			time.Sleep(2 * untilIdle)
			_, err := s.Write([]byte("x"))
			return err
		}))

		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			if _, err := f.nodes[4].Request(f.ctx(), to.name, "slow", nil); err != nil {
				f.Errorf("a long request: %v", err)
			}
		})
		stream, err := f.nodes[5].OpenStream(f.ctx(), to.name, "quiet")
		f.must(err)

		f.net.SetPath(fleetAddr(6), fleetAddr(3), memnet.Conditions{Bandwidth: 200 << 10})
		f.must(f.nodes[6].Send(f.ctx(), to.name, "note", make([]byte, 8<<20))) // it takes 40 s

		if n, err := stream.Read(make([]byte, 1)); n != 1 {
			f.Errorf("a quiet stream: %v", err)
		}
		if len(sizes) == 0 {
			f.Error("a message on a slow link is lost")
		}
	})
}

func TestFleetPeerThatIsGone(t *testing.T) {
	withFleet(t, 6, func(f *fleet) {
		from, gone := f.nodes[3], f.nodes[4]
		gone.host.PowerOff()
		gone.Close()
		f.routes[4].Gone = true
		f.announce()

		begun := time.Now()
		_, err := from.Request(f.ctx(), gone.name, transport.SubjectPing, nil, transport.FailFast())
		if !errors.Is(err, transport.ErrUnreachable) || time.Since(begun) > 0 {
			f.Errorf("got %v after %v", err, time.Since(begun))
		}

		// A request waits for longer than an idle peer is dialed.
		result := make(chan error)
		go func() {
			_, err := from.Request(f.ctx(), gone.name, transport.SubjectPing, nil)
			result <- err
		}()
		time.Sleep(2 * untilIdle)
		gone.host.PowerOn()
		f.start(4).SetRoutes(f.routes)
		f.must(<-result)
	})
}

func TestFleetFunctions(t *testing.T) {
	withFleet(t, 12, func(f *fleet) {
		caller := f.nodes[3]
		begun := time.Now()
		if _, err := caller.Call(f.ctx(), "sum", nil); !errors.Is(err, transport.ErrNoHandler) || time.Since(begun) > 200*time.Millisecond {
			f.Errorf("without a handler: %v after %v", err, time.Since(begun))
		}

		// A handler that is added just before the first call is found, on hubs and other nodes.
		for i, n := range f.nodes {
			subject := fmt.Sprint("only-", i)
			f.must(n.Handle(subject, echo))
			for _, from := range []*fleetNode{f.nodes[1], caller} {
				if peer, _ := f.call(from, subject); peer != n.name {
					f.Errorf("%s ran the function of %s", peer, n.name)
				}
			}
		}
		time.Sleep(untilIdle)
		f.checkIdle()

		f.must(caller.Handle("sum", echo, transport.Priority(60)))
		for _, n := range f.nodes[8:] {
			f.must(n.Handle("sum", echo))
		}
		time.Sleep(5 * time.Millisecond)
		served := func(opts ...transport.CallOption) (peers []string) {
			for range 100 {
				peer, _ := f.call(caller, "sum", opts...)
				peers = append(peers, peer)
			}
			return slices.Compact(slices.Sorted(slices.Values(peers)))
		}
		if got := served(transport.Nearest()); !slices.Equal(got, []string{"n8", "n9"}) { // the shorter names
			f.Errorf("the nearest are %v", got)
		}
		if got := served(); !slices.Equal(got, []string{"n10", "n11", "n8", "n9"}) {
			f.Errorf("the calls went to %v", got)
		}

		f.must(f.nodes[5].Handle("sum", echo, transport.Priority(1)))
		time.Sleep(20 * time.Millisecond)
		if got := served(); !slices.Equal(got, []string{"n5"}) {
			f.Errorf("with a lower priority the calls went to %v", got)
		}
		f.nodes[5].Unhandle("sum")
		if got := served(); len(got) != 4 {
			f.Errorf("after its removal the calls went to %v", got)
		}
	})
}

func TestFleetFunctionFailover(t *testing.T) {
	withFleet(t, 8, func(f *fleet) {
		caller, first, second := f.nodes[3], f.nodes[4], f.nodes[5]
		f.must(first.Handle("sum", echo, transport.Priority(1)))
		f.must(second.Handle("sum", echo, transport.Priority(2)))
		f.must(f.nodes[6].Handle("sum", echo, transport.Priority(3)))
		time.Sleep(5 * time.Millisecond)
		f.call(caller, "sum")

		f.kill(first)
		if peer, took := f.call(caller, "sum", transport.Idempotent()); peer != second.name || took > 20*time.Millisecond {
			f.Errorf("after a crash %s ran the call, in %v", peer, took)
		}

		for _, hub := range f.nodes[:hubs] {
			f.kill(hub)
		}
		f.kill(second)
		time.Sleep(5 * time.Millisecond)
		if peer, took := f.call(caller, "sum"); peer != "n6" || took > 20*time.Millisecond {
			f.Errorf("without hubs %s ran the call, in %v", peer, took)
		}
	})
}

func TestPausedNodeDelaysNoCall(t *testing.T) {
	withFleet(t, 20, func(f *fleet) {
		paused, running := f.nodes[3], f.nodes[4]
		f.must(paused.Handle("sum", echo))
		f.must(running.Handle("sum", echo))
		time.Sleep(5 * time.Millisecond)
		paused.host.Pause()
		f.nodes[0].host.Pause()

		for _, caller := range f.nodes[5:] {
			if peer, took := f.call(caller, "sum"); peer != running.name || took > 70*time.Millisecond {
				f.Errorf("%s ran the call, in %v", peer, took)
			}
		}
	})
}

func TestFleetWithManyHandlers(t *testing.T) {
	withFleet(t, 5, func(f *fleet) {
		subject := func(i int) string { return fmt.Sprintf("%01000d", i) }
		for i := range 100 {
			f.must(f.nodes[3].Handle(subject(i), echo))
		}
		for i := range 100 {
			f.call(f.nodes[4], subject(i))
		}
	})
}

// An engine that cannot dial on demand connects all nodes, and the hubs do their work all the same.
func TestFleetWithPlainEngine(t *testing.T) {
	plain := func(f *fleet) {
		f.wrap = func(e transport.Engine) transport.Engine { return struct{ transport.Engine }{e} }
	}
	withFleet(t, 6, func(f *fleet) {
		f.must(f.nodes[4].Handle("sum", echo))
		f.call(f.nodes[5], "sum")
		checkPublications(f)

		time.Sleep(untilIdle)
		if n := f.nodes[5].dialed(); n != 5 {
			f.Errorf("%d connections", n)
		}
	}, plain)
}

// The others hear of a new node two seconds after it has begun to call them.
func TestFirstCallsOfNewNode(t *testing.T) {
	calls := map[string]func(f *fleet, n *fleetNode){
		"Request": func(f *fleet, n *fleetNode) {
			_, err := n.Request(f.ctx(), "n4", "sum", nil, transport.FailFast())
			f.must(err)
		},
		"RequestAll": func(f *fleet, n *fleetNode) {
			for _, err := range n.RequestAll(f.ctx(), transport.SubjectPing, nil) {
				f.must(err)
			}
		},
		"Call":     func(f *fleet, n *fleetNode) { f.call(n, "sum") },
		"FailFast": func(f *fleet, n *fleetNode) { f.call(n, "sum", transport.FailFast()) },
		"Publish": func(f *fleet, n *fleetNode) {
			sub := f.subscribe(f.nodes[4], "", transport.Prefix())
			f.publish(n, "first")
			f.expect(sub, n, "first")
		},
	}

	for name, call := range calls {
		for mode, option := range map[string]func(*fleet){"null": func(*fleet) {}, "curve": keyed} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				withFleet(t, 5, func(f *fleet) {
					f.must(f.nodes[4].Handle("sum", echo))
					n := f.add()
					n.SetRoutes(f.routes)
					time.AfterFunc(2*time.Second, f.announce)
					call(f, n)

					time.Sleep(untilIdle)
					if log := f.log.String(); log != "" {
						f.Errorf("the join has logged %s", log)
					}
				}, option)
			})
		}
	}
}

func TestWarningAboutUnknownKey(t *testing.T) {
	long.Test(t)
	withFleet(t, 5, func(f *fleet) {
		removed := f.nodes[4]
		for _, n := range f.nodes[:4] {
			n.SetRoutes(f.routes[:4])
		}
		time.Sleep(untilIdle)
		if _, err := removed.Request(f.ctx(), "n3", transport.SubjectPing, nil, transport.FailFast()); !errors.Is(err, transport.ErrUnreachable) {
			f.Errorf("the request of a removed node: %v", err)
		}
		if log := f.log.String(); log != "" {
			f.Errorf("a node that leaves has caused %s", log)
		}

		time.Sleep(time.Minute) // it has not stopped
		if n := bytes.Count([]byte(f.log.String()), []byte("rejected unknown key")); n != hubs {
			f.Errorf("want a warning of each hub, got:\n%s", f.log.String())
		}
	}, keyed)
}
