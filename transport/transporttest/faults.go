package transporttest

import (
	"context"
	"errors"
	"io"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/transport"
)

// discard returns a stream handler that reads to the end, and sends the error that ended it.
func discard(ended chan<- error) transport.StreamHandler {
	return func(_ context.Context, s *transport.Stream) error {
		_, err := io.Copy(io.Discard, s)
		ended <- err
		return err
	}
}

// connectionLost reports whether err is the error of a request whose connection broke, or whose peer
// has restarted.
func connectionLost(err error) bool {
	return (errors.Is(err, transport.ErrUnreachable) || errors.Is(err, transport.ErrPeerRestarted)) &&
		outcome.Of(err) == outcome.Unknown
}

var faults = []test{
	{"Killed", func(c *cluster) {
		killer := require[Killer](c)
		n := c.start("alpha", "bravo")
		h := newBlocker()
		c.handle(n[1], "hold", h.handle)
		c.serve(n[1], "quiet", discard(make(chan error, 9)))
		fromKilled := make(chan error, 1) // the killed node's handlers may end too, and report to h
		c.serve(n[0], "quiet", discard(fromKilled))
		handle, stream := n[0].Peer("bravo"), c.open(n[0], "bravo", "quiet")
		c.open(n[1], "alpha", "quiet")
		results := make(chan error, 20)
		for range 20 {
			go func() {
				_, err := handle.Request(c.Context(), "hold", nil)
				results <- err
			}()
			<-h.started
		}
		killer.Kill("bravo")
		for range 20 {
			if err := <-results; !connectionLost(err) {
				c.Errorf("a request in progress: %v", err)
			}
		}
		if _, err := stream.Read(make([]byte, 1)); !errors.Is(err, transport.ErrUnreachable) {
			c.Errorf("the stream to the killed node: %v", err)
		}
		if _, err := stream.Write(make([]byte, 1)); !errors.Is(err, transport.ErrUnreachable) {
			c.Errorf("the stream to the killed node: %v", err)
		}
		if err := <-fromKilled; !errors.Is(err, transport.ErrUnreachable) && !errors.Is(err, transport.ErrPeerRestarted) {
			c.Errorf("the stream from the killed node: %v", err)
		}
		_, err := handle.Request(c.ctx(), "hold", nil, transport.FailFast())
		if !errors.Is(err, transport.ErrUnreachable) || outcome.Of(err) != outcome.NotDone {
			c.Errorf("a new request: %v", err)
		}
		_ = n[1].Close() // stops only the goroutines: for the other nodes, the node is dead
		c.handle(c.run("bravo", transport.Config{}), "echo", echo)
		c.eventually("the same handle works again", func() bool {
			_, err := handle.Request(c.ctx(), "echo", nil)
			return err == nil
		})
		if got := handle.Status(); got.State != transport.Up || got.Incarnation != 3 {
			c.Errorf("the peer's status is %+v", got)
		}
	}},
	{"Paused", func(c *cluster) {
		stopper := require[Stopper](c)
		n := c.start("alpha", "bravo")
		h := newBlocker()
		c.handle(n[1], "hold", h.handle)
		result := make(chan error)
		go func() {
			_, err := n[0].Request(c.Context(), "bravo", "hold", nil)
			result <- err
		}()
		<-h.started
		stopper.Stop("bravo")
		if err := <-result; !connectionLost(err) { // although the request has no deadline
			c.Errorf("got %v", err)
		}
		stopper.Continue("bravo")
		if err := <-h.ended; !errors.Is(err, context.Canceled) {
			c.Errorf("the handler's context ended with %v", err)
		}
		if _, err := n[0].Request(c.ctx(), "bravo", transport.SubjectPing, nil); err != nil {
			c.Error(err)
		}
	}},
	{"ConnectionBroken", func(c *cluster) {
		breaker := require[Breaker](c)
		n := c.start("alpha", "bravo")
		h := newBlocker()
		c.handle(n[1], "hold", h.handle)
		result := make(chan error)
		go func() {
			_, err := n[0].Request(c.Context(), "bravo", "hold", nil)
			result <- err
		}()
		<-h.started
		breaker.Break("alpha", "bravo")
		if err := <-result; !connectionLost(err) {
			c.Errorf("got %v", err)
		}
		if err := <-h.ended; !errors.Is(err, context.Canceled) {
			c.Errorf("the handler's context ended with %v", err)
		}
		if _, err := n[0].Request(c.ctx(), "bravo", transport.SubjectPing, nil); err != nil {
			c.Error(err)
		}
		if len(h.started) != 0 {
			c.Error("the request ran again")
		}
	}},
	{"Moved", func(c *cluster) {
		mover := require[Mover](c)
		n := c.start("alpha", "bravo")
		handle := n[0].Peer("bravo")
		if err := n[1].Close(); err != nil {
			c.Fatal(err)
		}
		mover.Move("bravo")
		c.handle(c.run("bravo", transport.Config{}), "echo", echo)
		n[0].SetPeers(c.list())
		c.eventually("bravo replies at its new address", func() bool {
			_, err := handle.Request(c.ctx(), "echo", nil)
			return err == nil
		})
		if got := handle.Status(); got.Endpoint != c.world.Address("bravo").Endpoint {
			c.Errorf("the peer's status is %+v", got)
		}
	}},
}
