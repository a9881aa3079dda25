package client

import (
	"context"
	"errors"
	"net"
	"net/url"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// recheckInterval is how often a resumed wait for the next change reads the name's revision.
const recheckInterval = 5 * time.Second

// WaitChange waits until the key, lock, group or event of that name is no longer at the revision,
// like [kv.Store.WaitChange]. It blocks until ctx ends.
//
// If the client has several addresses and the agent fails, or is silent or stale, the wait
// continues at another one, and misses no change. If no agent has a majority for about ten seconds,
// the error matches [ErrNoQuorum], unless the client is from [Client.OnStale].
func (c *Client) WaitChange(ctx context.Context, name string, at kv.Revision) (kv.Revision, error) {
	w := changeWait{c: c, name: name, at: at, attempts: c.newAttempts()}
	for {
		began := time.Now()
		revision, err := w.attempt(ctx)
		if err == nil {
			w.attempts.outage.set(nil)
		}
		if err == nil || ctx.Err() != nil {
			return revision, err
		}

		lasted := time.Since(began)
		stale, final := w.attempts.failed(err, waitWasAccepted(err, lasted), lasted)
		if final != nil || stale != nil && c.onStale == nil {
			return 0, err
		}
		if stale != nil && !w.attempts.pause(ctx) {
			return 0, outcome.Exactly("wait", name, context.Cause(ctx), outcome.NotDone)
		}
	}
}

// waitWasAccepted reports whether an agent had accepted a wait before the wait failed. Agents do
// not acknowledge waits, so waitWasAccepted infers the answer from how long the connection lasted.
func waitWasAccepted(err error, lasted time.Duration) bool {
	if errors.Is(err, ErrStale) {
		return true
	}
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
		return false
	}

	_, silent := errors.AsType[silence](err)
	return lasted >= briefAttempt && !silent && !errors.Is(err, ErrNoQuorum)
}

// changeWait is one call of [Client.WaitChange].
//
// The revision 0 means the next change that the agent sees, so a retry could miss a change. If a
// retry is possible, the wait begins by reading the revision of the name's last change.
type changeWait struct {
	c        *Client
	name     string
	at       kv.Revision
	attempts *attempts

	before *kv.Revision // the revision of the name's last change; nil until it has been read
}

// attempt blocks until there is a change, or until no agent continues the wait at once.
func (w *changeWait) attempt(ctx context.Context) (kv.Revision, error) {
	if w.at != 0 || !w.attempts.patient {
		return w.await(ctx, w.request(), w.at)
	}
	if w.before != nil {
		return w.resume(ctx)
	}

	before, err := w.c.lastChange(ctx, w.name)
	if err != nil {
		return 0, err
	}
	w.before = &before

	r := w.request()
	r.once = true
	revision, err := w.await(ctx, r, before)
	if len(w.c.agents) > 1 && ctx.Err() == nil && otherAgentMayHelp(err) {
		return w.resume(ctx)
	}
	return revision, err
}

// await sends r. If the name changes after the revision since and no reply arrives, it returns the
// revision of that change.
func (w *changeWait) await(ctx context.Context, r request, since kv.Revision) (kv.Revision, error) {
	known := since != 0 || w.before != nil
	var last kv.Revision
	ctx, stop := untilOverdue(ctx, httpwire.HeartbeatInterval, func(ctx context.Context) bool {
		var err error
		if last, err = w.c.pinned().lastChange(ctx, w.name); err == nil && !known {
			since, known = last, true
		}
		return last > since
	})

	revision, err := w.c.revision(ctx, r)
	stop()
	if errors.Is(err, errOverdue) {
		return last, nil
	}
	return revision, err
}

// resume waits for a change after w.before. The API has no request for that, so resume alternates
// between reading the revision and waiting for the next change. The revision drops to 0 when the
// cluster forgets a deletion.
func (w *changeWait) resume(ctx context.Context) (kv.Revision, error) {
	r := w.request()
	r.timeout, r.wait = recheckInterval, false

	for {
		if revision, err := w.c.lastChange(ctx, w.name); err != nil || revision != *w.before {
			return revision, err
		}
		w.attempts.outage.set(nil)

		revision, err := w.c.revision(ctx, r)
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return revision, err
		}
	}
}

func (w *changeWait) request() request {
	return request{
		op:     "wait",
		name:   w.name,
		path:   namePath("/watches/", w.name),
		query:  url.Values{"rev": {format(w.at)}},
		wait:   true,
		outage: w.attempts.outage,
	}
}

// lastChange returns the revision of the last change of anything with the name, 0 if there is none.
// The reply that lists a lock's holders includes that revision, even if there is no such lock.
func (c *Client) lastChange(ctx context.Context, name string) (kv.Revision, error) {
	return c.revision(ctx, request{op: "wait", name: name, path: namePath("/locks/", name), query: limitQuery(1)})
}
