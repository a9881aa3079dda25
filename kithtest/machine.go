package kithtest

import (
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/inproc"
	"github.com/kith-go/kith/transport/zmtp"
)

// redial is the time between two attempts of virtual nodes to connect for messages. It is longer
// than on real nodes, so that hours without a peer are simulated quickly.
const redial = 250 * time.Millisecond

// newMessageNetwork returns the network for messages between virtual nodes. Its delays do not change later.
func newMessageNetwork(o Options) *inproc.Network {
	return inproc.New(inproc.Options{
		Seed: o.Seed, Redial: redial,
		MinDelay: o.Conditions.Delay, MaxDelay: o.Conditions.Delay + o.Conditions.Jitter,
	})
}

// simulate returns the machine of a virtual node, for one start.
func (c *Cluster) simulate(name string) *kith.Simulation {
	addr, origin, drift := c.Addr(name), time.Now(), c.opts.Drift[name]

	disk, runQueue := c.Disk(name), new(late.RunQueue)
	c.delays.attach(name, runQueue.SetDelay, disk.SetSchedulingDelay, c.network.Host(addr).SetSchedulingDelay)

	h := host.Simulate(disk.Mount(), addr)
	h.AwaitProcessor = runQueue.Wait
	h.SnapshotBytes = c.opts.SnapshotBytes
	h.Pristine = !c.started.Load()
	h.Killed = func() bool { // Kill and PowerOff take the node from the cluster before they close it
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.nodes[name] == nil
	}
	h.Now = func() time.Time { return c.wall(name) }
	h.Clock = func() time.Duration {
		passed := time.Since(origin)
		return passed + time.Duration(float64(passed)*drift)
	}
	h.Engine = func(cfg zmtp.Config) transport.Engine {
		engine := c.messages.Engine(publicEndpoint(addr, cfg.Endpoint))
		engine.SetResolver(cfg.Resolve)
		engine.SetScheduler(runQueue.Wait)
		return engine
	}
	return kith.NewSimulation(h)
}

// publicEndpoint returns the endpoint at which others reach a listener of the machine at addr.
func publicEndpoint(addr netip.Addr, bind string) string {
	ip, port, err := net.SplitHostPort(strings.TrimPrefix(bind, "tcp://"))
	if err != nil {
		return bind
	}
	if bound, err := netip.ParseAddr(ip); err == nil && bound.IsLoopback() {
		return addr.String() + "/" + bind // for this machine only
	}
	return "tcp://" + net.JoinHostPort(addr.String(), port)
}
