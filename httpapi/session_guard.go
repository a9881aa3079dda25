package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/node/backend"
	"github.com/kith-go/kith/kv"
)

// namedSessionKey is the context key for the backend.Session that a request for a change names.
type namedSessionKey struct{}

// bindSession refuses a change whose header X-Session names a session that has ended. Every route
// passes through it. It returns r with the session, for [Handler.stateFor].
func (h *Handler) bindSession(r *http.Request) (*http.Request, error) {
	text := r.Header.Get(httpwire.SessionHeader)
	if text == "" || !isChange(r) {
		return r, nil
	}
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil || id == 0 {
		return nil, invalid("the header %s is %.100q: want the number of a session",
			httpwire.SessionHeader, text)
	}
	if needsClientID(r) {
		if _, err := newRequester(r); err != nil {
			return nil, err
		}
	}

	timeout, _ := ParseDuration(r.URL.Query().Get("timeout")) // the route reports a malformed one
	timeout = min(cmp.Or(timeout, httpwire.ClusterTimeout), maxTimeout)
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()

	session, found, err := h.state().Session(id)
	if err != nil || !found || needsBarrier(r) {
		if err = h.node.Sys().Barrier(ctx); err == nil {
			session, found, err = h.state().Session(id)
		}
	}

	switch client := r.Header.Get(httpwire.ClientHeader); {
	case err != nil:
		return nil, err
	case !found || session.Client == "":
		return nil, notDone(kith.ErrSessionEnded)
	case client != "" && client != backend.DecodeOwner(session.Client).Name:
		const format = "%w: session %d does not belong to the client %q"
		return nil, notDone(fmt.Errorf(format, kith.ErrSessionEnded, id, client))
	}
	return r.WithContext(context.WithValue(r.Context(), namedSessionKey{}, session)), nil
}

// needsClientID reports whether the header X-Session of r is invalid without X-Client-Id.
func needsClientID(r *http.Request) bool {
	segment, _ := cutPath(r.URL.Path)
	return slices.Contains([]string{"locks", "groups", "sessions", "serve-shards"}, segment)
}

// needsBarrier reports whether a session that exists in this node's state must be confirmed by a
// majority before r is served. That is the default, so a new route is covered without being listed.
func needsBarrier(r *http.Request) bool {
	switch segment, _ := cutPath(r.URL.Path); segment {
	case "data", "txn", "watches", "locks", "groups", "sessions":
		return false // the commands name the session, or Handler.stateFor confirms it
	case "serve":
		return r.Method != http.MethodPost // a call in progress gets its reply without a majority
	}
	return true
}

// checkSessionAgain returns an error if this node has applied the end of the session that r names.
// The session may end while a client sends the body.
func (h *Handler) checkSessionAgain(r *http.Request) error {
	session, ok := r.Context().Value(namedSessionKey{}).(backend.Session)
	if !ok {
		return nil
	}

	if _, found, err := h.state().Session(session.ID); err == nil && !found {
		return notDone(kith.ErrSessionEnded)
	}
	return nil
}

// state returns the replicated state of the node.
func (h *Handler) state() backend.State { return backend.New(h.node.Sys()) }

// stateFor returns the state for the changes of r. That state refuses changes after the session
// that r names has ended.
func (h *Handler) stateFor(r *http.Request) backend.State {
	if session, ok := r.Context().Value(namedSessionKey{}).(backend.Session); ok {
		return h.state().In(session)
	}
	return h.state()
}

// writeStore returns the store for the changes of r, on [Handler.stateFor].
func (h *Handler) writeStore(r *http.Request) *kv.Store {
	if r.Context().Value(namedSessionKey{}) == nil {
		return h.node.KV()
	}
	return h.stateFor(r).Keys()
}
