package httpapi

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"strconv"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// keys serves /data.
func (h *Handler) keys(w http.ResponseWriter, r *http.Request) error {
	if r.Method == http.MethodDelete {
		return h.deleteKeys(w, r)
	}

	p := parse(r, "prefix", "limit", "after", "delimiter", "values", "stale", "timeout")
	store, prefix, limit, values := h.store(p), p.text("prefix"), p.number("limit"), p.flag("values")
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	options := []kv.ListOption{kv.After(p.text("after")), kv.Delimiter(p.text("delimiter"))}
	if limit > 0 {
		options = append(options, kv.Limit(int(min(limit, math.MaxInt))))
	}

	snapshot, err := store.Snapshot(ctx)
	if err != nil {
		return outcome.With("list", prefix, err, outcome.NotDone)
	}

	l := &listing{h: h, w: w, ctx: r.Context(), patience: p.patience(), room: shortListing}
	defer func() {
		l.endTurn()
		name, _ := clientOf(r)
		h.meter.Clients.AddBytes(name, l.sent) // a page states no length
		h.meter.AddKey(prefix, l.sent+l.text.Len())
	}()
	if !values {
		return l.names(snapshot, prefix, options)
	}

	page, err := snapshot.List(prefix, options...)
	if err != nil {
		return err
	}
	w.Header().Add("Vary", httpwire.PreferHeader)
	return l.page(page, r.Header.Get(httpwire.PreferHeader) == httpwire.PreferSizes)
}

func (h *Handler) deleteKeys(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "prefix", "all", httpwire.FenceParameter, "timeout")
	prefix, all, fences := p.text("prefix"), p.flag("all"), p.fences()

	// An empty shell variable turns /data/$KEY into /data/, and /data?prefix=$P into an empty
	// prefix. curl -d prefix=P sends the prefix as a body. None of these mistakes may delete all
	// keys. Only the bare path /data does so, because Hibera's clients rely on it.
	bare := r.URL.Path == "/data" && r.URL.RawQuery == "" && !r.URL.ForceQuery && !hasBody(r)
	if prefix == "" && !all && !bare {
		p.fail("this would delete all keys: give a key, a prefix, or all=true")
	}
	if prefix != "" && all {
		p.fail("prefix and all exclude each other")
	}

	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	deleted, revision, err := h.writeStore(r).DeletePrefix(ctx, prefix, fences...)
	if err != nil {
		return err
	}

	w.Header().Set(httpwire.DeletedHeader, strconv.Itoa(deleted))
	return replyRevision(w, revision, nil)
}

// key serves /data/{key}.
func (h *Handler) key(w http.ResponseWriter, r *http.Request) error {
	switch r.Method {
	case http.MethodDelete:
		return h.deleteKey(w, r)
	case http.MethodPost, http.MethodPut:
		return h.setKey(w, r)
	}
	return h.getKey(w, r)
}

func (h *Handler) getKey(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "stale", "timeout")
	store := h.store(p)
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	entry, err := store.Get(ctx, keyOf(r))
	h.meter.AddKey(keyOf(r), len(entry.Value))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}

	setRevision(w, entry.Revision) // 0 of a key that does not exist
	header := w.Header()
	if entry.Revision != 0 {
		header.Set(httpwire.CreatedHeader, strconv.FormatUint(uint64(entry.Created), 10))
	}
	if entry.TTL != 0 {
		header.Set(httpwire.TTLHeader, strconv.FormatInt(entry.TTL.Milliseconds(), 10))
	}
	if entry.Ephemeral {
		header.Set(httpwire.EphemeralHeader, "true")
	}

	writeBytes(w, entry.Value)
	return nil
}

// writeBytes answers with a raw value.
func writeBytes(w http.ResponseWriter, value []byte) {
	if w.Header().Get("Content-Type") == "" {
		w.Header().Set("Content-Type", "application/octet-stream")
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(value)))
	w.Write(value)
}

// store returns the store for a read. It returns values from the node's state without copying them,
// so many slow readers of a large value share its memory. Do not modify the values.
func (h *Handler) store(p *parameters) *kv.Store {
	store := h.state().SharedKeys()
	if p.flag("stale") {
		return store.Stale()
	}
	return store
}

func (h *Handler) setKey(w http.ResponseWriter, r *http.Request) error {
	known := []string{"rev", "if-rev", "absent", httpwire.FenceParameter, "ttl", "timeout"}
	if r.Method == http.MethodPost { // proxies may repeat a PUT
		known = append(known, httpwire.AddParameter, httpwire.AtMostParameter, httpwire.AtLeastParameter)
	}

	p := parse(r, known...)
	if p.values.Has(httpwire.AddParameter) {
		return h.addToKey(w, r, p)
	}
	if p.values.Has(httpwire.AtMostParameter) || p.values.Has(httpwire.AtLeastParameter) {
		p.fail("at-most and at-least belong to add")
	}

	var options []kv.SetOption
	for _, c := range p.conditions() {
		options = append(options, c)
	}
	if p.values.Has("ttl") {
		options = append(options, kv.TTL(p.duration("ttl")))
	}

	value, err := h.readValue(&h.bodies, w, r, p)
	if err != nil {
		return err
	}

	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	revision, err := h.writeStore(r).Set(ctx, keyOf(r), value, options...)
	return replyRevision(w, revision, err)
}

func (h *Handler) deleteKey(w http.ResponseWriter, r *http.Request) error {
	p := parse(r, "rev", "if-rev", httpwire.FenceParameter, "timeout")
	return change(w, r, p, h.writeStore(r).Delete)
}

// changeFunc changes the key or the event with this name.
type changeFunc func(ctx context.Context, name string, conditions ...kv.Condition) (kv.Revision, error)

// change applies a write that has no request body, under the conditions in p.
func change(w http.ResponseWriter, r *http.Request, p *parameters, apply changeFunc) error {
	conditions := p.conditions()
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	revision, err := apply(ctx, keyOf(r), conditions...)
	return replyRevision(w, revision, err)
}

// hasBody reports whether the body of r is not empty. It may consume one byte. Chunked bodies state
// no length, and may be empty.
func hasBody(r *http.Request) bool {
	if r.ContentLength >= 0 {
		return r.ContentLength > 0
	}
	_, err := io.ReadFull(r.Body, make([]byte, 1))
	return err != io.EOF
}
