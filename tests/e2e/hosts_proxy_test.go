//go:build linux

package e2e

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// killProxy makes the other hosts reach the control port of a lock's holder through a proxy, which
// then dies. They are refused until endFaults.
func (c *hosts) killProxy(rng *rand.Rand) string {
	name := c.holder(rng)
	ip, port := c.peer(name).IPAddr, c.controlPort(name)
	if port == "" { // because of another fault at the same time
		return c.impair(name)
	}

	listener, err := net.Listen("tcp", nameServerAddr+":0")
	if err != nil {
		c.T.Fatal(err)
	}
	alive, kill := context.WithCancel(c.T.Context())
	var proxy sync.WaitGroup
	defer proxy.Wait()
	defer kill()
	proxy.Go(func() { forward(alive, listener, net.JoinHostPort(ip, port)) })

	c.redirects = append(c.redirects, fmt.Sprintf("ip daddr %s tcp dport %s dnat ip to %s", ip, port, listener.Addr()))
	c.filter()
	for _, other := range c.Others(name) {
		c.sh("ip netns exec %s ss -K dst %s dport %s >/dev/null 2>&1", other, ip, port)
	}
	sleep(alive, 2*time.Second) // for the new connections
	return c.impair(name)
}

// controlPort returns "" for an observer that the leader does not know.
func (c *hosts) controlPort(name string) (port string) {
	if p, err := c.list.Get(name); err == nil {
		return fmt.Sprint(p.Control())
	}

	s, _ := c.Status(c.leader())
	for _, o := range s.Observers {
		if o.Name == name {
			_, port, _ = net.SplitHostPort(o.Addr)
		}
	}
	return port
}

// forward is a TCP proxy. When ctx ends, it closes the listener and all connections.
func forward(ctx context.Context, listener net.Listener, target string) {
	var copying sync.WaitGroup
	defer copying.Wait()
	context.AfterFunc(ctx, func() { listener.Close() })

	for {
		in, err := listener.Accept()
		if err != nil {
			return
		}

		copying.Go(func() {
			defer in.Close()
			out, err := new(net.Dialer).DialContext(ctx, "tcp", target)
			if err != nil {
				return
			}
			defer out.Close()

			ctx, end := context.WithCancel(ctx)
			copying.Go(func() { io.Copy(out, in); end() })
			copying.Go(func() { io.Copy(in, out); end() })
			<-ctx.Done()
		})
	}
}
