package enginetest

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/transporttest"
)

// newTCPNetwork returns a network for engines whose endpoints have the form "tcp://127.0.0.1:7000". Their connections
// go through proxies, so nodes can be killed, paused and moved, and connections broken. newEngine creates the
// engine of a node.
func newTCPNetwork(t *testing.T, newEngine func(name, endpoint string) transport.Engine) transporttest.World {
	n := &tcpNetwork{
		t: t, newEngine: newEngine, addresses: map[string]transport.Address{}, engines: map[string]*proxied{},
		proxies: map[[2]string]*proxy{}, paused: map[string]bool{},
	}
	t.Cleanup(n.close)
	return n
}

type tcpNetwork struct {
	t         *testing.T
	newEngine func(name, endpoint string) transport.Engine

	mu        sync.Mutex // guards the fields below
	addresses map[string]transport.Address
	engines   map[string]*proxied
	proxies   map[[2]string]*proxy // by the names of the dialing and the accepting node
	paused    map[string]bool
}

// The suite skips tests silently if a method is missing.
var _ interface {
	transporttest.Killer
	transporttest.Stopper
	transporttest.Mover
	transporttest.Breaker
} = (*tcpNetwork)(nil)

func (n *tcpNetwork) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.proxies {
		p.close()
	}
}

// proxied is an engine that dials through proxies.
type proxied struct {
	transport.Engine
	network *tcpNetwork
	name    string
	killed  atomic.Bool
}

// Start implements transport.Engine.
func (e *proxied) Start(s transport.Setup) error {
	open := s.OnOpen
	s.OnOpen = func(c transport.Conn, r transport.Remote) transport.Receiver {
		return mortalReceiver{open(c, r), e}
	}
	return e.Engine.Start(s)
}

// mortalReceiver does not notice the end of a connection if its engine was killed.
type mortalReceiver struct {
	transport.Receiver
	engine *proxied
}

// Closed implements transport.Receiver.
func (r mortalReceiver) Closed(cause error) {
	if !r.engine.killed.Load() {
		r.Receiver.Closed(cause)
	}
}

// Engine implements transporttest.World.
func (n *tcpNetwork) Engine(name string) transport.Engine {
	address := n.Address(name)
	e := &proxied{Engine: n.newEngine(name, address.Endpoint), network: n, name: name}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.engines[name] = e
	return e
}

// Address implements transporttest.World.
func (n *tcpNetwork) Address(name string) transport.Address {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.addresses[name]; !known {
		n.addresses[name] = transport.Address{Name: name, Endpoint: freeEndpoint(n.t)}
	}
	return n.addresses[name]
}

// freeEndpoint returns an endpoint on loopback that is reserved for the test.
func freeEndpoint(tb testing.TB) string { return "tcp://" + ports.Addr(tb) }

// Move implements transporttest.Mover.
func (n *tcpNetwork) Move(name string) {
	to := freeEndpoint(n.t)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addresses[name] = transport.Address{Name: name, Endpoint: to}
}

// Kill implements transporttest.Killer.
func (n *tcpNetwork) Kill(name string) {
	n.mu.Lock()
	e := n.engines[name]
	n.mu.Unlock()
	e.killed.Store(true)
	n.each(name, (*proxy).breakAll)
	_ = e.Close()
}

// Stop implements transporttest.Stopper.
func (n *tcpNetwork) Stop(name string) { n.pause(name, true) }

// Continue implements transporttest.Stopper.
func (n *tcpNetwork) Continue(name string) { n.pause(name, false) }

func (n *tcpNetwork) pause(name string, paused bool) {
	n.mu.Lock()
	n.paused[name] = paused
	n.mu.Unlock()
	n.each(name, func(p *proxy) { p.pause(paused) })
}

// Break implements transporttest.Breaker.
func (n *tcpNetwork) Break(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, ends := range [][2]string{{a, b}, {b, a}} {
		if p := n.proxies[ends]; p != nil {
			p.breakAll()
		}
	}
}

func (n *tcpNetwork) each(name string, do func(*proxy)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for ends, p := range n.proxies {
		if ends[0] == name || ends[1] == name {
			do(p)
		}
	}
}

// SetPeers implements transport.Engine.
func (e *proxied) SetPeers(peers []transport.Address) {
	through := make([]transport.Address, 0, len(peers))
	for _, p := range peers {
		if p.Name != e.name {
			p.Endpoint = e.network.proxy(e.name, p)
		}
		through = append(through, p)
	}
	e.Engine.SetPeers(through)
}

// proxy returns the endpoint of a proxy between a node and a peer.
func (n *tcpNetwork) proxy(from string, to transport.Address) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	ends := [2]string{from, to.Name}
	if p := n.proxies[ends]; p != nil {
		if p.target == to.Endpoint {
			return p.endpoint
		}
		p.close()
	}
	p := newProxy(n.t, to.Endpoint)
	p.pause(n.paused[from] || n.paused[to.Name])
	n.proxies[ends] = p
	return p.endpoint
}

// proxy forwards TCP connections.
type proxy struct {
	endpoint, target string
	listener         net.Listener
	work             sync.WaitGroup

	mu      sync.Mutex
	changed *sync.Cond
	conns   map[net.Conn]bool // guarded by mu, like the fields below
	paused  bool
	closed  bool
}

func newProxy(tb testing.TB, target string) *proxy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	p := &proxy{endpoint: "tcp://" + l.Addr().String(), target: target, listener: l, conns: map[net.Conn]bool{}}
	p.changed = sync.NewCond(&p.mu)
	p.work.Go(p.accept)
	return p
}

func (p *proxy) accept() {
	for {
		near, err := p.listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", strings.TrimPrefix(p.target, "tcp://"))
		if err != nil {
			_ = near.(*net.TCPConn).SetLinger(0) // a reset, instead of "connection refused"
			near.Close()
			continue
		}
		if p.add(near, far) {
			p.work.Go(func() { p.forward(near, far) })
			p.work.Go(func() { p.forward(far, near) })
		}
	}
}

func (p *proxy) add(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range conns {
		if p.closed {
			c.Close()
		} else {
			p.conns[c] = true
		}
	}
	return !p.closed
}

func (p *proxy) forward(from, to net.Conn) {
	_, _ = io.Copy(to, pausing{from, p})
	from.Close()
	to.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, from)
	delete(p.conns, to)
}

// pausing is a connection whose reads take until the proxy is not paused.
type pausing struct {
	net.Conn
	proxy *proxy
}

// Read implements net.Conn.
func (c pausing) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.proxy.mu.Lock()
	defer c.proxy.mu.Unlock()
	for c.proxy.paused && !c.proxy.closed && c.proxy.conns[c.Conn] {
		c.proxy.changed.Wait()
	}
	return n, err
}

func (p *proxy) pause(paused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = paused
	p.changed.Broadcast()
}

// breakAll closes the connections that exist.
func (p *proxy) breakAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		c.Close()
		delete(p.conns, c)
	}
	p.changed.Broadcast()
}

func (p *proxy) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.listener.Close()
	p.breakAll()
	p.work.Wait()
}
