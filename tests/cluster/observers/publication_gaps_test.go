package observers_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

var gapSeeds = flag.Uint64("gaps.seeds", 2, "TestPublicationGapsAreReported runs `n` seeds")

// Voters and observers publish while hubs fail and return, and disagree about stand-ins. Each
// subscriber gets every publication once, or a LagError after it. Then all functions can be called.
func TestPublicationGapsAreReported(t *testing.T) {
	long.Costly(t)
	for seed := range *gapSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			opts := sim.Quietly()
			opts.Seed = seed
			opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }

			sim.WithObservers(t, 3, opts, func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
				g := &gapTest{T: t, c: c, random: rand.New(rand.NewPCG(seed, 0))}
				c.AwaitAlive()
				for _, n := range c.Nodes() {
					g.serve(n)
				}

				faults := []func(){
					g.killHubs, g.pauseHub, g.replaceHub, g.partition, g.cutFromHubs, g.misleadObservers,
				}
				for _, i := range g.random.Perm(len(faults)) {
					faults[i]()
					g.publishFor(3 * time.Second)
					g.checkPublications()
					g.checkCalls()
				}
			})
		})
	}
}

// gapTest is one run of TestPublicationGapsAreReported.
type gapTest struct {
	*testing.T
	c         *kithtest.Cluster
	random    *rand.Rand
	readers   []*gapReader // of the running nodes
	published int
}

// gapReader is the subscription of one run of a node.
type gapReader struct {
	node     *kith.Node
	sub      *transport.Subscription
	received map[int]bool
	missing  []int // published since the last LagError, and not received
}

// serve subscribes on a node, and adds a function that has the node's name.
func (g *gapTest) serve(n *kith.Node) {
	sub, err := n.Subscribe("numbers")
	sim.Must(g.T, err)
	sim.Must(g.T, sub.Ready(sim.WithTimeout(g.T, time.Minute)))
	sim.Must(g.T, n.Handle(n.Name(), replyWithBody))
	g.readers = append(g.readers, &gapReader{node: n, sub: sub, received: map[int]bool{}})
}

// read takes what waits in the subscriptions.
func (g *gapTest) read() {
	for _, r := range g.readers {
		for r.sub.Waiting() > 0 {
			m, err := r.sub.Next(g.Context())
			if _, lagged := errors.AsType[*transport.LagError](err); lagged {
				r.missing = nil
				continue
			}
			sim.Must(g.T, err)

			number, err := strconv.Atoi(string(m.Body))
			if err != nil || r.received[number] {
				g.Fatalf("%s got %q of %s, which is no new number", r.node.Name(), m.Body, m.Peer)
			}
			r.received[number] = true
			r.missing = slices.DeleteFunc(r.missing, func(n int) bool { return n == number })
		}
	}
}

// publishFor makes random nodes publish for a random time up to limit.
func (g *gapTest) publishFor(limit time.Duration) {
	end := time.Now().Add(time.Duration(g.random.Int64N(int64(limit))))
	for ; time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		g.read()
		g.published++
		for _, r := range g.readers {
			r.missing = append(r.missing, g.published)
		}

		publisher := g.readers[g.random.IntN(len(g.readers))].node
		_, err := publisher.Publish(g.Context(), "numbers", []byte(strconv.Itoa(g.published)))
		sim.Must(g.T, err)
	}
}

// checkPublications checks that no subscriber misses a publication without knowing it. Each needs a
// hub in common with each publisher.
func (g *gapTest) checkPublications() {
	g.Helper()
	time.Sleep(3 * time.Second)
	g.read()
	for _, r := range g.readers {
		if len(r.missing) > 0 {
			g.Fatalf("%s misses %v without a LagError", r.node.Name(), r.missing)
		}
	}
}

func (g *gapTest) checkCalls() {
	g.c.AwaitAlive()
	time.Sleep(time.Second) // connections are dialed again
	for _, from := range g.readers {
		for _, to := range g.readers {
			if _, err := from.node.Call(sim.WithTimeout(g.T, time.Minute), to.node.Name(), nil); err != nil {
				g.Errorf("%s calls %s: %v", from.node.Name(), to.node.Name(), err)
			}
		}
	}
}

// someHubs returns the names of at least one peer of the list.
func (g *gapTest) someHubs() (names []string) {
	list := g.c.Peers().Peers
	for _, i := range g.random.Perm(len(list))[:1+g.random.IntN(len(list))] {
		names = append(names, list[i].Name)
	}
	return names
}

// end stops a node with the given function, and drops its subscription.
func (g *gapTest) end(name string, stop func(string)) {
	g.readers = slices.DeleteFunc(g.readers, func(r *gapReader) bool { return r.node.Name() == name })
	stop(name)
}

func (g *gapTest) killHubs() {
	names := g.someHubs()
	for _, name := range names {
		g.end(name, []func(string){g.c.Kill, g.c.PowerOff}[g.random.IntN(2)])
	}
	g.publishFor(20 * time.Second)
	for _, name := range names {
		g.serve(g.c.Restart(name))
	}
}

func (g *gapTest) pauseHub() {
	name := g.someHubs()[0]
	g.c.Pause(name)
	g.publishFor(10 * time.Second)
	g.c.Resume(name)
}

func (g *gapTest) partition() {
	var group []string
	for _, i := range g.random.Perm(len(g.readers))[:2+g.random.IntN(2)] {
		group = append(group, g.readers[i].node.Name())
	}
	g.c.Partition(group)
	g.publishFor(30 * time.Second)
	g.c.Heal()
}

func (g *gapTest) cutFromHubs() {
	observer := fmt.Sprint("web-", 1+g.random.IntN(3))
	names := g.someHubs()
	for _, name := range names {
		g.c.CutBoth(observer, name)
	}

	g.publishFor(20 * time.Second)
	if len(names) == 1 {
		g.checkPublications()
	}
	g.c.Heal()
}

// misleadObservers makes the observers choose stand-ins while all hubs work.
func (g *gapTest) misleadObservers() {
	for _, p := range g.c.Peers().Peers {
		sim.CutControl(g.c, p.Name, "web-1", "web-2", "web-3")
	}
	g.c.Await("a stand-in", func() bool {
		return g.c.Sees("web-1", g.c.Peers().Peers[0].Name) == membership.StatusFailed
	})

	g.publishFor(20 * time.Second) // the hubs refuse the observers once they see them as failed
	g.c.Heal()
}

// replaceHub changes the list while an observer is cut off, and so keeps the former one.
func (g *gapTest) replaceHub() {
	former := g.someHubs()[0]
	g.c.Partition([]string{"web-1"})
	g.serve(g.c.Add("successor"))
	sim.Must(g.T, g.c.Node("successor").Ready(sim.WithTimeout(g.T, time.Minute)))
	g.publishFor(5 * time.Second)

	g.end(former, g.c.Retire)
	g.publishFor(5 * time.Second)
	g.c.Heal()
}

// Two observers lose the voters' gossip, so the older one stands in. Their messages still get
// through, and the voters, who see no reason for a stand-in, receive what they publish.
func TestStandInPublishesThroughVoters(t *testing.T) {
	opts := sim.Quietly()
	opts.Configure = func(_ string, cfg *kith.Config) {
		if !cfg.Observer { // a voter would refuse the messages of an observer that it sees as failed
			cfg.Timing.SuspicionMult = 1000
		}
	}

	sim.WithObservers(t, 2, opts, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		c.AwaitAlive()
		standIn, other := observers[0], observers[1]
		sub, err := c.Node("alpha").Subscribe("news")
		sim.Must(t, err)
		sim.Must(t, sub.Ready(sim.WithTimeout(t, time.Minute)))

		for _, voter := range kithtest.Names(3) {
			sim.CutControl(c, voter, standIn.Name(), other.Name())
		}
		c.Await("a stand-in", func() bool { return strings.Contains(connectedTo(other), standIn.Name()) })

		_, err = standIn.Publish(t.Context(), "news", nil)
		sim.Must(t, err)
		if m, err := sub.Next(sim.WithTimeout(t, time.Second)); err != nil || m.Peer != standIn.Name() {
			t.Errorf("got %+v, %v", m, err)
		}
	})
}
