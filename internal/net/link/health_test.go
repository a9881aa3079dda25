package link

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// fakeDial is a PeerConfig.Dial that reports each call and returns the connections that the test
// provides.
type fakeDial struct {
	calls   chan context.Context
	answers chan net.Conn
}

func (d fakeDial) dial(ctx context.Context, _ string) (net.Conn, Identity, error) {
	d.calls <- ctx
	select {
	case conn := <-d.answers:
		return conn, Identity{}, nil
	case <-ctx.Done():
		return nil, Identity{}, context.Cause(ctx)
	}
}

func newFakeDial() fakeDial {
	return fakeDial{make(chan context.Context, 100), make(chan net.Conn)}
}

// TestSlowConnectionStays: a slow connection is kept if data is acknowledged before a second
// connection is established.
func TestSlowConnectionStays(t *testing.T) {
	for name, tc := range map[string]struct {
		late     time.Duration // what was sent is acknowledged after that
		replaced bool
	}{
		"at once":     {0, false},
		"slow":        {400 * time.Millisecond, false},
		"saturated":   {1200 * time.Millisecond, false},
		"dead":        {time.Hour, true},
		"almost dead": {10 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newFakeDial()
				p := NewPeerConn(PeerConfig{Dial: d.dial})
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				began := time.Now()
				check := func() (health, error) {
					since := time.Since(began)
					return health{unacked: since < tc.late, heard: since, sent: since}, nil
				}
				go func() { // the path to the other side is as slow, where there is one
					for range d.calls {
						time.Sleep(min(tc.late, 300*time.Millisecond) * 3)
						conn, _ := net.Pipe()
						select {
						case d.answers <- conn:
						case <-time.After(time.Millisecond):
						}
					}
				}()
				defer close(d.calls)
				if next := p.watchHealth(ctx, check, func() {}); (next != nil) != tc.replaced {
					t.Errorf("replaced: %v", next != nil)
				}
			})
		})
	}
}

// TestRenew: Renew closes a connection at once, even during a blocked write.
func TestRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, lost := newFakeDial(), make(chan error, 10)
		p := NewPipe(PipeConfig{Dial: d.dial, OnDown: func(err error) { lost <- err }})
		defer p.Close()
		<-d.calls
		here, there := net.Pipe()
		defer there.Close()
		d.answers <- here
		synctest.Wait()
		p.Send(KindRaft, []byte("x"))
		synctest.Wait()
		began := time.Now()
		p.Renew()
		<-d.calls
		if err := <-lost; err == nil || time.Since(began) > 0 {
			t.Errorf("lost after %v: %v", time.Since(began), err)
		}
	})
}
