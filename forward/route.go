package forward

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/net/httpstream"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

const (
	// The pauses between attempts. A change of the holder ends them.
	minPause, maxPause = time.Millisecond, 100 * time.Millisecond
	// silencePoll is how often an attempt that has no answer checks whether it should go on.
	silencePoll = 100 * time.Millisecond
	// noHandlerWait is how long a request waits for a holder that does not use this package.
	noHandlerWait = time.Second
)

var (
	errNoHolder  = errors.New("there is no leader or owner")
	errSilent    = errors.New("it does not answer")
	errNoHandler = errors.New("it has no handler for forwarded requests; its program may be an older version")
)

// attempts is a request that this node has not admitted at once.
type attempts struct {
	node     *localNode
	w        http.ResponseWriter
	r        *http.Request
	id       duty.ID
	deadline time.Time
	endHop   func()
}

// route makes attempts until a node admits the request, or answers 503.
func (h *Handler) route(w http.ResponseWriter, r *http.Request, id duty.ID) {
	endHop, ok := h.node.host.BeginHop()
	if !ok {
		fail(w, http.StatusServiceUnavailable, id, errLeaving)
		return
	}
	defer endHop()

	a := &attempts{node: h.node, w: w, r: r, id: id, deadline: time.Now().Add(h.maxWait), endHop: endHop}
	err := a.try()
	if err != nil && h.set != nil {
		if _, mistake := h.set.Owner(""); errors.Is(mistake, shard.ErrCount) || errors.Is(mistake, shard.ErrInvalid) {
			fail(w, http.StatusServiceUnavailable, id, bareCause(mistake))
			return
		}
	}

	if mayRetry(err) {
		err = a.retry()
	}
	if err != nil {
		fail(w, http.StatusServiceUnavailable, id, err)
	}
}

func mayRetry(err error) bool {
	return err != nil && transport.CodeOf(err) != codeFull && !errors.Is(err, kith.ErrNoMessages)
}

func (a *attempts) retry() error {
	changed, cancel := a.node.host.Subscribe(a.id)
	defer cancel()

	backoff := retry.Backoff{Min: minPause, Max: maxPause}
	for hadHandler := time.Now(); ; {
		err := a.try()
		if !errors.Is(err, errNoHandler) {
			hadHandler = time.Now()
		}
		left := time.Until(a.deadline)
		if !mayRetry(err) || left <= 0 || time.Since(hadHandler) >= noHandlerWait {
			return err
		}

		select {
		case <-changed:
			backoff.Reset()
		case <-time.After(min(retry.Jitter(backoff.Next()), left)):
		case <-a.r.Context().Done():
			return err
		case <-a.node.Context().Done():
			return context.Cause(a.node.Context())
		}
	}
}

// try makes one attempt. After an error, the request is untouched.
func (a *attempts) try() error {
	holder, err := a.node.host.Holder(a.id)
	switch {
	case err != nil:
		return bareCause(err)
	case holder == "":
		return errNoHolder
	case holder == a.node.Name():
		err = a.node.serveDirectly(a.w, a.r, a.id)
	default:
		err = a.hop(holder)
	}

	if errors.Is(err, transport.ErrNoHandler) {
		err = errNoHandler
	}
	if err != nil {
		return fmt.Errorf("%s does not take the request: %w", holder, bareCause(err))
	}
	return nil
}

// bareCause removes the outcome, which is not that of the request, and hints that may have addresses.
func bareCause(err error) error {
	if errors.Is(err, transport.ErrUnreachable) {
		return transport.ErrUnreachable
	}
	if e, ok := errors.AsType[*outcome.Error](err); ok {
		return e.Err
	}
	return err
}

// hop asks another node to admit the request, and then relays it.
func (a *attempts) hop(holder string) error {
	ctx, cancel := context.WithCancelCause(a.r.Context())
	defer cancel(nil)

	var settled atomic.Bool // the wait for the admission is over
	defer settled.Store(true)
	timer := a.watchSilence(holder, &settled, cancel)
	defer timer.Stop()

	stream, err := a.node.OpenStream(ctx, holder, httpstream.Subject, transport.FailFast(), transport.WithHeader(encodeOpening(a.id, a.r)))
	if err != nil {
		return err
	}

	x := &relay{attempts: a, frames: frameReader{r: stream}, stream: stream}
	x.keepOpen = context.AfterFunc(ctx, x.reset)
	defer x.close()

	kind, err := x.frames.next()
	timer.Stop()
	switch {
	case settled.Swap(true):
		return errSilent
	case err != nil:
		return err
	case kind != frameAdmitted:
		return errMalformed
	}
	return x.run()
}

// watchSilence cancels an attempt that is not settled when the time is up or the duty has moved.
func (a *attempts) watchSilence(holder string, settled *atomic.Bool, cancel context.CancelCauseFunc) *time.Timer {
	return time.AfterFunc(silencePoll, func() {
		current, _ := a.node.host.Holder(a.id)
		if current == holder && time.Now().Before(a.deadline) && !settled.Load() {
			a.watchSilence(holder, settled, cancel)
		} else if !settled.Swap(true) {
			cancel(errSilent)
		}
	})
}
