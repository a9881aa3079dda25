package programs

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
)

// Many workers of one session poll a held lock. Each wait that times out must stay cheap.
func TestClientPollsHeldLock(t *testing.T) {
	run(t, func(p *program) {
		session := p.remoteSession("bravo")
		defer session.Close(p.t.Context())

		p.hold("alpha")
		for range 8 {
			p.burst(200, 500*time.Millisecond, timeOut(session))
		}
		time.Sleep(3 * time.Second) // Close would end the session's work in the background
	})
}

// A worker cancels its wait, and retries at once under the same name. Taking back the first attempt
// must not cost the second one its lock.
func TestClientRetriesCanceledLock(t *testing.T) {
	run(t, func(p *program) {
		ctx := p.t.Context()
		session := p.remoteSession("bravo")
		defer session.Close(ctx)

		for range 5 {
			other, err := p.Node("alpha").Lock("job").Acquire(ctx)
			p.must(err)
			p.check(cancelLock(ctx, session))

			var held client.Held
			p.takeover(func() { p.must(other.Release(ctx)) }, func(ctx context.Context) (err error) {
				held, err = session.Lock(ctx, "job", asWorker)
				return err
			})
			if held == (client.Held{}) {
				return
			}

			time.Sleep(3 * time.Second)
			p.check(context.Cause(held.Context()))
			p.check(held.Release(ctx))
		}
	})
}

// Many waits time out at once, one is canceled, and the program ends. Close must not wait for the
// requests that take them back.
func TestClientClosesAfterFailedWaits(t *testing.T) {
	run(t, func(p *program) {
		ctx := p.t.Context()
		session := p.remoteSession("bravo")
		held, err := p.Node("alpha").Lock("job").Acquire(ctx)
		p.must(err)

		p.burst(100, time.Second, timeOut(session))
		p.check(cancelLock(ctx, session))
		p.takeover(func() {
			p.must(session.Close(ctx))
			p.must(held.Release(ctx))
		}, p.standBy)
	})
}

var asWorker = client.LockOptions{Name: "worker"}

// timeOut returns a wait for the lock "job" that must end at its deadline.
func timeOut(session *client.Session) operation {
	return func(ctx context.Context, _ int) error {
		_, err := session.Lock(ctx, "job", asWorker)
		return wantError(err, context.DeadlineExceeded)
	}
}

// cancelLock waits for the lock "job", and cancels the wait after a moment.
func cancelLock(ctx context.Context, session *client.Session) error {
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(100*time.Millisecond, cancel)

	_, err := session.Lock(ctx, "job", asWorker)
	return wantError(err, context.Canceled)
}

func wantError(got, want error) error {
	if !errors.Is(got, want) {
		return fmt.Errorf("got error %v, want %v", got, want)
	}
	return nil
}

// remoteSession opens a session with a remoteClient.
func (p *program) remoteSession(name string) *client.Session {
	c := p.remoteClient(name, func(context.Context) error { return nil })
	session, err := c.Session(p.t.Context(), client.SessionOptions{TTL: 10 * time.Second})
	p.must(err)
	return session
}
