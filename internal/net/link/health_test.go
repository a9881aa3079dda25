package link

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/bubble"
)

// fakeDial is a PipeConfig.Dial that reports each call and returns the connections that the test
// provides.
type fakeDial struct {
	calls   chan context.Context
	answers chan net.Conn
}

func (d fakeDial) dial(ctx context.Context) (net.Conn, error) {
	d.calls <- ctx
	select {
	case conn := <-d.answers:
		return conn, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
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
			bubble.Test(t, func(t *testing.T) {
				d := newFakeDial()
				p := &Pipe{cfg: PipeConfig{Dial: d.dial}, nudge: make(chan struct{}, 1)}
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

// TestNudgeRestartsSlowDial: a nudge cancels a slow dial and starts another one.
func TestNudgeRestartsSlowDial(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		d := newFakeDial()
		p := NewPipe(PipeConfig{Dial: d.dial})
		defer p.Close()
		first := <-d.calls
		time.Sleep(slowDial / 2)
		p.Nudge()
		synctest.Wait()
		if first.Err() != nil {
			t.Error("a nudge cancelled a dial that had just begun")
		}
		time.Sleep(slowDial)
		synctest.Wait()
		if first.Err() == nil || len(d.calls) != 1 {
			t.Errorf("after a nudge and %v: %v, %d calls", slowDial, first.Err(), len(d.calls))
		}
		second := <-d.calls
		time.Sleep(time.Minute)
		synctest.Wait()
		if second.Err() != nil {
			t.Errorf("without a nudge: %v", second.Err())
		}
	})
}

// TestRenew: Renew closes a connection at once, even during a blocked write.
func TestRenew(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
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
