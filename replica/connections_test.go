package replica_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/replica"
)

// connection is a client's HTTP/1 connection to a node's server.
type connection struct {
	net.Conn
	t       *testing.T
	replies *bufio.Reader
}

func (c *cluster) dial(name string) connection {
	c.t.Helper()
	conn, err := c.alpha().Dial(c.t.Context(), fmt.Sprint(c.Addr(name), ":8080"))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return connection{conn, c.t, bufio.NewReader(conn)}
}

// ask sends a request that offers an upgrade, unless that is "", and returns the head of the reply.
func (c connection) ask(upgrade string) *http.Response {
	c.t.Helper()
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: shop\r\nUpgrade: %s\r\n\r\n", upgrade)
	reply, err := http.ReadResponse(c.replies, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return reply
}

// socket returns a handler that upgrades a connection, and closes it after use.
func socket(use func(ctx context.Context, conn net.Conn)) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		w.WriteHeader(http.StatusSwitchingProtocols)
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			panic(err)
		}
		defer conn.Close()
		use(req.Context(), conn)
	}
}

// A balancer that works on connections leaves the open ones alone. Their clients must close them
// during the linger, or a request can cross the server's close.
func TestConnectionsEndDuringLinger(t *testing.T) {
	for upgrade, closes := range map[string]bool{"": true, "h2c": true, "websocket": false} {
		virtual(t, 1, func(t *testing.T, c *cluster) {
			r := c.serve(server(func(http.ResponseWriter, *http.Request) {}))
			r.probe()

			conn := c.dial("alpha")
			if conn.ask(upgrade).Close {
				t.Fatal("the connection is closed before the stop")
			}
			r.beginStop()
			if reply := conn.ask(upgrade); reply.StatusCode != http.StatusOK || reply.Close != closes {
				t.Errorf("with the upgrade %q, the reply is %s, and Close is %v", upgrade, reply.Status, reply.Close)
			}
		})
	}
}

func TestWorkOnSocketFinishes(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		cfg := c.listening("alpha")
		cfg.Linger = new(time.Minute)
		r := c.start("alpha", cfg, with(func(r *replica.Replica) {
			r.Serve(server(socket(func(ctx context.Context, conn net.Conn) {
				<-r.Stopping()
				time.Sleep(9 * time.Second)
				fmt.Fprint(conn, useLock(ctx, r.Node()))
			})))
		}))
		conn := c.dial("alpha")
		conn.ask("chat")

		if took := r.stopCleanly(t); took < time.Minute+9*time.Second || c.log.Contains("leaving before") {
			t.Errorf("the stop took %v:\n%s", took, c.log)
		}
		if result, err := io.ReadAll(conn.replies); string(result) != "<nil>" {
			t.Errorf("the work has ended with %q and %v", result, err)
		}
	})
}

func TestLateSocketIsNamed(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		r := c.serve(server(socket(func(ctx context.Context, _ net.Conn) { <-ctx.Done() })))
		c.dial("alpha").ask("chat")

		if took := r.stopCleanly(t); took < 10*time.Second || took > 14*time.Second {
			t.Errorf("the stop took %v", took)
		}
		c.wantLogLine("WARN", "requests to the server of Serve at", "Replica.Stopping")
	})
}

// alpha leads, so it serves its own sockets, and bravo relays them.
func TestForwardedSockets(t *testing.T) {
	long.Test(t)
	for _, endless := range []bool{true, false} {
		for _, entry := range []string{"alpha", "bravo"} {
			t.Run(fmt.Sprint(entry, " endless=", endless), func(t *testing.T) { testForwardedSocket(t, entry, endless) })
		}
	}
}

func testForwardedSocket(t *testing.T, entry string, endless bool) {
	const work = 8 * time.Second
	var option forward.Option
	if !endless {
		option = forward.Endless(func(*http.Request) bool { return false })
	}
	handler := socket(func(ctx context.Context, conn net.Conn) {
		select {
		case <-time.After(work):
			io.WriteString(conn, "saved")
		case <-ctx.Done():
		}
	})

	virtual(t, 3, func(t *testing.T, c *cluster) {
		replicas := make(map[string]*running)
		for _, name := range []string{"alpha", "bravo"} {
			replicas[name] = c.start(name, c.listening(name), with(func(r *replica.Replica) {
				leaders := r.Node().Group("web")
				front := forward.Leader(r.Node(), leaders, option)
				r.Go(func(ctx context.Context) error {
					return leaders.Lead(ctx, 1, func(ctx context.Context) error { return front.Serve(ctx, handler) })
				})
				r.Serve(server(front.ServeHTTP))
			}))
			time.Sleep(5 * time.Second)
		}
		conn := c.dial(entry)
		if reply := conn.ask("chat"); reply.StatusCode != http.StatusSwitchingProtocols {
			t.Fatal(reply.Status)
		}

		took := replicas[entry].stopCleanly(t)
		result, _ := io.ReadAll(conn.replies)
		if endless && took > 3*time.Second || !endless && string(result) != "saved" {
			t.Errorf("the stop took %v, and the socket has got %q", took, result)
		}
		if c.log.Contains("leaving before") {
			t.Errorf("the stop warns:\n%s", c.log)
		}
	})
}

// unhashable is a connection that cannot be the key of a map.
type unhashable struct {
	net.Conn
	_ func()
}

type unhashableListener struct{ net.Listener }

func (l unhashableListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return unhashable{Conn: conn}, err
}

// Browsers and pools open connections that they may never use.
func TestUnusedConnectionDelaysNoStop(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		var states atomic.Int32
		s := server(func(http.ResponseWriter, *http.Request) {})
		s.ConnState = func(net.Conn, http.ConnState) { states.Add(1) }
		r := c.serve(s)
		c.dial("alpha")
		time.Sleep(100 * time.Millisecond)

		if took := r.stopCleanly(t); took > time.Second || states.Load() == 0 {
			t.Errorf("the stop took %v, and ConnState had %d calls", took, states.Load())
		}
	})
}

func TestListenerWithUnhashableConnections(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		cfg := c.listening("alpha")
		listen := cfg.Listen
		cfg.Listen = func(network, addr string) (net.Listener, error) {
			ln, err := listen(network, addr)
			return unhashableListener{ln}, err
		}
		r := c.start("alpha", cfg, with(func(r *replica.Replica) { r.Serve(server(func(http.ResponseWriter, *http.Request) {})) }))

		if reply := c.dial("alpha").ask(""); reply.StatusCode != http.StatusOK {
			t.Errorf("the reply is %s", reply.Status)
		}
		r.stopCleanly(t)
	})
}
