package kithtest_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

func TestMain(m *testing.M) { leak.Main(m) }

func TestLoopback(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 3, kithtest.Options{})
	c.AwaitAlive()
	c.Kill("bravo")
	c.AwaitSeen("bravo", membership.StatusFailed)
	c.Restart("bravo")
	c.AwaitAlive()
	c.Leave("charlie")
	c.AwaitSeen("charlie", membership.StatusLeft)
}

// TestLoopbackKeepsDirectories: a restarted node uses its former state directory.
func TestLoopbackKeepsDirectories(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 3, kithtest.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := c.Node("alpha").KV().Set(ctx, "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	before := c.Node("bravo").Status().Dir
	c.Kill("bravo")
	bravo := c.Restart("bravo")
	e, err := bravo.KV().Get(ctx, "k")
	if err != nil || string(e.Value) != "v" || bravo.Status().Dir != before {
		t.Errorf("after a restart it reads %q, %v; its directory is %s, before it was %s", e.Value, err, bravo.Status().Dir, before)
	}
}

// TestFirstNodesAreConnected: the others' first attempts to connect to a node that starts last are
// refused. Gossip finds that node before their next attempts.
func TestFirstNodesAreConnected(t *testing.T) {
	opts := kithtest.Options{Configure: func(name string, _ *kith.Config) {
		if name == "bravo" {
			time.Sleep(time.Millisecond)
		}
	}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		for _, node := range c.Nodes() {
			for _, err := range node.RequestAll(t.Context(), transport.SubjectPing, nil) {
				if err != nil {
					t.Errorf("%s: %v", node.Name(), err)
				}
			}
		}
	})
}

func TestNoWaitForNodeWithoutMessages(t *testing.T) {
	var began atomic.Pointer[time.Time]
	opts := kithtest.Options{Configure: func(name string, cfg *kith.Config) {
		began.CompareAndSwap(nil, new(time.Now()))
		cfg.Messages.Off = name == "bravo"
	}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, _ *kithtest.Cluster) {
		if waited := time.Since(*began.Load()); waited > time.Second {
			t.Errorf("the test began after %v", waited)
		}
	})
}

func TestVirtual(t *testing.T) {
	kithtest.Virtual(t, 5, kithtest.Options{Seed: 1}, func(t *testing.T, c *kithtest.Cluster) {
		start := time.Now()
		c.Network().SetDefault(memnet.Conditions{Delay: time.Millisecond, Jitter: time.Millisecond, Loss: 0.05})
		c.AwaitAlive()
		t.Log("met after", time.Since(start))
		c.Partition([]string{"alpha", "bravo"})
		c.Await("each side sees the other as failed", func() bool {
			return c.Node("alpha").Status().Failed == 3 && c.Node("echo").Status().Failed == 2
		})
		c.Heal()
		c.AwaitAlive()
		c.PowerOff("delta")
		c.AwaitSeen("delta", membership.StatusFailed)
		c.Restart("delta")
		c.AwaitAlive()
		c.Pause("echo")
		c.AwaitSeen("echo", membership.StatusFailed)
		c.Resume("echo")
		c.AwaitAlive()
		t.Log("finished after", time.Since(start))
	})
}

// TestStoppedNode: a node that has stopped by itself does not count as running, and can be restarted.
func TestStoppedNode(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Seed: 1}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		old := c.Node("bravo")
		old.Close() // as if it had stopped by itself
		if n := len(c.Nodes()); n != 2 {
			t.Errorf("%d nodes run, want 2", n)
		}
		if c.Restart("bravo") == old || len(c.Nodes()) != 3 {
			t.Error("bravo was not replaced")
		}
		c.AwaitAlive()
	})
}

// watched is a network that counts the listeners which fail before they are
// closed.
type watched struct {
	kith.Network
	broken *atomic.Int32
}

func (w watched) Listen(ctx context.Context, address string) (net.Listener, error) {
	l, err := w.Network.Listen(ctx, address)
	return &watchedListener{Listener: l, broken: w.broken}, err
}

type watchedListener struct {
	net.Listener
	closed atomic.Bool
	broken *atomic.Int32
}

func (l *watchedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil && !l.closed.Load() {
		l.broken.Add(1)
	}
	return conn, err
}

func (l *watchedListener) Close() error {
	l.closed.Store(true)
	return l.Listener.Close()
}

// TestNodesCloseBeforeNetwork: at the end of a test nodes are closed before the network.
func TestNodesCloseBeforeNetwork(t *testing.T) {
	var broken atomic.Int32
	opts := kithtest.Options{Seed: 1, Configure: func(_ string, cfg *kith.Config) { cfg.Network = watched{cfg.Network, &broken} }}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) { c.AwaitAlive() })
	if n := broken.Load(); n != 0 {
		t.Errorf("%d nodes lost their network before they were closed", n)
	}
}

// TestSlotPassesOnAfterKill: after the holder of a slot is killed the next one gets it at once,
// without waiting for the session to time out (S12).
func TestSlotPassesOnAfterKill(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 3, kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.SessionTTL = time.Hour }})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, name := range kithtest.Names(3) { // the cluster's leader is among them
		first, err := c.Node(name).Group("g").Join(ctx)
		if err != nil {
			t.Fatal(err)
		}
		other := c.Nodes()[0]
		if other.Name() == name {
			other = c.Nodes()[1]
		}
		next, err := other.Group("g").Join(ctx)
		if err != nil {
			t.Fatal(err)
		}
		c.Await("all are connected", func() bool { return connected(c) }) // only connected nodes detect a crash
		c.Kill(name)
		if err := next.Wait(ctx, 1); err != nil || first.Context().Err() == nil {
			t.Fatalf("after the end of %s: %v", name, err)
		}
		if err := next.Leave(ctx); err != nil {
			t.Fatal(err)
		}
		c.Restart(name)
	}
}

// connected reports whether all nodes have connections to all others.
func connected(c *kithtest.Cluster) bool {
	for _, n := range c.Nodes() {
		s := n.Status().Consensus
		if s == nil || len(s.Members) != 3 {
			return false
		}
		for _, m := range s.Members {
			if !m.Connected && m.Name != n.Name() {
				return false
			}
		}
	}
	return true
}
