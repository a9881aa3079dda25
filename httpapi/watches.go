package httpapi

import (
	"context"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// watchKeys serves /watches.
func (h *Handler) watchKeys(w http.ResponseWriter, r *http.Request) error {
	if err := requireEvents(r); err != nil {
		return err
	}
	p := parse(r, "prefix", "after", "stale")
	return h.streamChanges(w, r, p, p.text("prefix"), h.store(p).Watch)
}

// watchKey serves /watches/{key}.
func (h *Handler) watchKey(w http.ResponseWriter, r *http.Request) error {
	if r.Method == http.MethodPost {
		return h.fire(w, r)
	}

	if wantsEvents(r) {
		p := parse(r, "after", "stale")
		return h.streamChanges(w, r, p, keyOf(r), h.store(p).WatchKey)
	}

	p := parse(r, "rev", "timeout")
	revision, timeout := kv.Revision(p.number("rev")), p.duration("timeout")
	if p.err != nil {
		return p.err
	}

	if err := checkNoBody(r); err != nil {
		return err
	}
	release, err := h.polls.takeFor(r, "long polls")
	if err != nil {
		return err
	}
	defer release()

	ctx, cancel := waitContext(w, r, timeout)
	defer cancel()
	ctx, stop := h.monitor.untilStale(ctx, httpwire.ClusterTimeout)
	defer stop()

	revision, err = h.node.KV().WaitChange(ctx, keyOf(r), revision)
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(h.writeTimeout))
	return replyRevision(w, revision, waitError(ctx, err))
}

// fire serves POST /watches/{key}.
func (h *Handler) fire(w http.ResponseWriter, r *http.Request) error {
	fire := func(ctx context.Context, name string, on ...kv.Condition) (kv.Revision, error) {
		return h.writeStore(r).Event(name).Fire(ctx, on...)
	}
	return change(w, r, parse(r, "rev", "if-rev", "timeout"), fire)
}

// streamChanges answers r with the changes of name, a key or a prefix.
func (h *Handler) streamChanges(w http.ResponseWriter, r *http.Request, p *parameters, name string, watch func(context.Context, string, kv.Revision) iter.Seq2[kv.Change, error]) error {
	after := p.number("after")
	if last := r.Header.Get("Last-Event-ID"); last != "" {
		var err error
		if after, err = strconv.ParseUint(last, 10, 64); err != nil {
			p.fail("the header Last-Event-ID is %q: want a revision", last)
		}
	}

	if p.err != nil {
		return p.err
	}
	return serveStream(h, w, r, func(s *eventStream, c kv.Change) error {
		return s.sendEncoded(h.events.change(c))
	}, func(ctx context.Context) iter.Seq2[kv.Change, error] { return watch(ctx, name, kv.Revision(after)) })
}
