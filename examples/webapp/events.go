package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/kith-go/kith/transport"
)

// heartbeat keeps a balancer from closing a quiet stream. It also bounds how long a stream outlives
// a session that has expired.
const heartbeat = 15 * time.Second

// reloadEvent makes a page load its notes again. Events are not stored, so there is no replay.
const reloadEvent = "event: reload\ndata:\n\n"

func topic(user string) string { return "user." + userID(user) }

// publish sends a note in JSON to the user's streams on all replicas. Nil makes the pages reload.
func (a *app) publish(ctx context.Context, user string, note []byte) {
	if _, err := a.node.Publish(ctx, topic(user), note); err != nil {
		a.node.Logger().Warn("cannot publish an event", "error", err)
	}
}

// streamEvents sends server-sent events until the session ends, the browser leaves or the replica stops.
func (a *app) streamEvents(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(a.streams, cancel)()

	sub, err := a.node.Subscribe(topic(a.user(r)), transport.Exact(), transport.Buffer(maxNotes))
	if err != nil {
		a.unavailable(w, r, err)
		return
	}
	defer sub.Close()

	// The page reloads once all replicas know of the subscription, and so misses nothing in between.
	subscribing, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	if err := sub.Ready(subscribing); err != nil {
		a.unavailable(w, r, err)
		return
	}

	w.Header().Set("Content-Type", "text/event-stream")
	for event := reloadEvent; err == nil; event, err = nextEvent(ctx, sub) {
		if !a.sessionLasts(ctx) || send(w, event) != nil {
			return // the page connects again, and learns the reason
		}
	}
}

// nextEvent waits for what to send next.
func nextEvent(ctx context.Context, sub *transport.Subscription) (string, error) {
	quiet, cancel := context.WithTimeout(ctx, heartbeat)
	defer cancel()

	m, err := sub.Next(quiet)
	_, lagged := errors.AsType[*transport.LagError](err)
	switch {
	case lagged, err == nil && len(m.Body) == 0:
		return reloadEvent, nil
	case err == nil:
		return "event: note\ndata: " + string(m.Body) + "\n\n", nil
	case quiet.Err() != nil && ctx.Err() == nil:
		return ": heartbeat\n\n", nil
	}
	return "", err
}

// sessionLasts asks the cluster, because the request has loaded its session only once.
func (a *app) sessionLasts(ctx context.Context) bool {
	_, found, err := a.store.FindCtx(ctx, a.sessions.Token(ctx))
	return found && err == nil
}

// send writes an event. The server's WriteTimeout would end the stream, so each event gets its own.
func send(w http.ResponseWriter, event string) error {
	control := http.NewResponseController(w)
	if err := control.SetWriteDeadline(time.Now().Add(2 * heartbeat)); err != nil {
		return err
	}
	if _, err := io.WriteString(w, event); err != nil {
		return err
	}
	return control.Flush()
}
