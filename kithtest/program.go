package kithtest

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// program is a call of Options.Run.
type program struct {
	stop context.CancelFunc
	done chan struct{}
	err  error // set before done is closed
}

// startProgram calls Options.Run for a node that has just started. c.mu is held.
func (c *Cluster) startProgram(node *kith.Node) {
	ctx, stop := context.WithCancel(node.Context())
	p := &program{stop: stop, done: make(chan struct{})}
	c.programs[node.Name()] = p

	go func() {
		defer close(p.done)
		defer stop()
		p.err = c.opts.Run(ctx, c, node)

		c.mu.Lock()
		early := c.nodes[node.Name()] == node && !c.closing
		c.mu.Unlock()
		if early {
			c.t.Errorf("kithtest: the program on %s has returned before the test stopped it: %v", node.Name(), p.err)
		}
	}()
}

// stopProgram ends the context of a node's program, and returns the program's result. It returns nil
// if the node has no program.
func (c *Cluster) stopProgram(name string) error {
	c.mu.Lock()
	p := c.programs[name]
	c.mu.Unlock()
	if p == nil {
		return nil
	}

	p.stop()
	limit, cancel := context.WithTimeout(context.Background(), max(c.patience, closePatience))
	defer cancel()
	select {
	case <-p.done:
		return p.err
	case <-limit.Done():
		c.t.Errorf("kithtest: the program on %s does not return after the end of its context", name)
		return nil
	}
}

// Listen opens a TCP port for a program on the node called name. address is "host:port", and its
// host is ignored. All nodes can use the same port, because the port is virtual: only
// [Cluster.Client] can reach it. The caller closes the listener.
func (c *Cluster) Listen(name, address string) (ln net.Listener, err error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("kithtest: %w", err)
	}

	if c.network != nil {
		ln, err = c.network.Host(c.addrs()[name]).Listen(context.Background(), ":"+port)
	} else {
		ln, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.listeners[net.JoinHostPort(name, port)] = ln
	return ln, nil
}

// Client returns an HTTP client for the ports of [Cluster.Listen], with URLs such as
// "http://alpha:8080/". A request waits until the node's program has opened the port, for up to
// [Options.Patience]. It fails at once if the node is not running.
func (c *Cluster) Client() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: c.dial, DisableKeepAlives: true}}
}

func (c *Cluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.patience)
	defer cancel()

	name, port, _ := net.SplitHostPort(address) // package http passes a valid address
	for c.node(name) != nil {
		c.mu.Lock()
		ln := c.listeners[address]
		c.mu.Unlock()

		switch {
		case ln != nil && c.network != nil:
			at := c.addrs()[name]
			return c.network.Host(at).Dial(ctx, net.JoinHostPort(at.String(), port))
		case ln != nil:
			return new(net.Dialer).DialContext(ctx, "tcp", ln.Addr().String())
		case !wakeup.Sleep(ctx, c.poll):
			return nil, fmt.Errorf("kithtest: nothing listens at %s: %w", address, context.Cause(ctx))
		}
	}
	return nil, fmt.Errorf("kithtest: %s is not running", name)
}
