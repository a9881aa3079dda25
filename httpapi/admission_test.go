package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/api/admit"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/kv"
)

// TestFullQueues: each queue refuses only its own kind of request, and none refuses a lock.
func TestFullQueues(t *testing.T) {
	addr, _, h := oneNode(t)
	large := strings.Repeat("v", 500_000)
	expect := func(code int, client, method, path, body string) {
		t.Helper()
		w := dial(t, addr, client)
		w.send(method, path, body)
		if a := w.receive(); a.code != code || code == 429 && !strings.Contains(a.body, "not done") {
			t.Errorf("%s %s: %d %.200s, want %d", method, path, a.code, a.body, code)
		}
	}
	expect(200, "a", "PUT", "/data/large", large)

	h.uploads.Enter(t.Context(), httpwire.UploadBurst, time.Hour)
	h.listings.Enter(t.Context(), 1<<20, time.Hour)
	expect(429, "a", "PUT", "/data/k?timeout=20", large)
	expect(429, "a", "POST", "/txn?timeout=20", large)
	expect(429, "a", "GET", "/data?values=true&stale=true&timeout=500", "")
	expect(200, "a", "GET", "/data", "")
	expect(200, "a", "PUT", "/data/k", "v")

	for h.shares.Enter(fair.WithClient(t.Context(), "busy at 127.0.0.1")) == nil {
	}
	h.shares.Enter(t.Context()) // so that the end of an earlier request frees no place
	expect(429, "busy", "GET", "/data/k", "")
	expect(200, "a", "GET", "/data/k", "")

	h.bodies.Add(maxBodies)
	h.waitingBodies.Add(maxBodies)
	expect(200, "busy", "POST", "/locks/l", large[:2*firstRead])
	expect(200, "busy", "POST", "/sessions/busy?ttl=10s", "")

	if _, ok := h.meter.Routes.All()[usage.Route{Path: "/txn", Method: "POST", Status: 429}]; !ok {
		t.Errorf("the metrics have %v", h.meter.Routes.All())
	}
}

func TestListingsPauseOnlyForWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const turn = 10 * time.Millisecond
		p := &listingPacer{Gate: admit.NewGate(1, new(usage.Queue))}
		p.Resume(t.Context(), 1)

		for _, step := range []struct {
			revision uint64
			pause    time.Duration
		}{{0, 0}, {1, 3 * turn}, {2, 3 * turn}, {2, 0}} {
			ended := time.Now()
			p.endTurn(turn, step.revision)
			if p.Resume(t.Context(), 1); time.Since(ended) != step.pause {
				t.Errorf("%+v: a pause of %v", step, time.Since(ended))
			}
		}
	})
}

// stallingReader is a client that calls stall before it accepts each part of a reply.
type stallingReader struct {
	http.ResponseWriter
	stall func()
}

func (r stallingReader) Write(p []byte) (int, error) {
	r.stall()
	return r.ResponseWriter.Write(p)
}

func TestSlowReaderHoldsNoTurn(t *testing.T) {
	_, _, served := oneNode(t)
	h := &Handler{node: served.node, listings: &listingPacer{Gate: admit.NewGate(1, new(usage.Queue))}}

	parts := 0
	w := stallingReader{httptest.NewRecorder(), func() {
		parts++
		if err := h.listings.Enter(context.Background(), 0, 10*time.Second); err != nil {
			t.Error(err)
		}
	}}

	e := kv.Entry{Key: "k", Value: make([]byte, listingPart)}
	l := &listing{h: h, w: w, ctx: t.Context()}
	if err := l.page(kv.Page{Entries: []kv.Entry{e, e, e}}, false); err != nil || parts != 3 {
		t.Errorf("%d parts, %v", parts, err)
	}
}

func TestSlowReaderOfTxnHoldsNoTurn(t *testing.T) {
	_, node, _ := oneNode(t)
	h := New(node, Options{})
	h.uploads = admit.NewGate(1, new(usage.Queue))

	w := stallingReader{httptest.NewRecorder(), func() {
		if err := h.uploads.Enter(t.Context(), 0, 0); err != nil {
			t.Error(err)
		}
	}}

	body := strings.NewReader(`{"then": [{"get": "k"}]}` + strings.Repeat(" ", firstRead))
	if err := h.txn(w, httptest.NewRequestWithContext(t.Context(), "POST", "/txn", body)); err != nil {
		t.Error(err)
	}
}
