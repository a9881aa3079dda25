package peers

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// roundTripFunc is a transport without a network.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// slowClient returns a client whose name lookup and answer take these times.
func slowClient(t *testing.T, lookup, answer time.Duration) *http.Client {
	sleep := func(ctx context.Context, d time.Duration) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}

	return &http.Client{Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
		trace := httptrace.ContextClientTrace(r.Context())
		if trace != nil {
			trace.DNSStart(httptrace.DNSStartInfo{})
		}
		sleep(r.Context(), lookup)
		if trace != nil {
			trace.DNSDone(httptrace.DNSDoneInfo{})
		}

		if sleep(r.Context(), answer); r.Context().Err() != nil {
			return nil, r.Context().Err()
		}
		w := httptest.NewRecorder()
		w.Write(encoded(t, some(3)))
		return w.Result(), nil
	})}
}

func TestSyncerTimeouts(t *testing.T) {
	const s, never = time.Second, time.Hour
	type attempt struct {
		takes time.Duration
		err   string
	}
	for _, test := range []struct {
		name           string
		copy           bool
		lookup, answer time.Duration
		attempts       []attempt
	}{
		{"slow lookup", false, 20 * s, 4 * s, []attempt{{24 * s, ""}, {24 * s, ""}}},
		{"slow lookup, copy", true, 20 * s, 4 * s, []attempt{{5 * s, "within 5s"}, {24 * s, ""}}},
		{"endless lookup", false, never, 0, []attempt{{60 * s, "within 1m0s"}}},
		{"silent server", false, 0, never, []attempt{{5 * s, "within 5s"}, {5 * s, "within 5s"}}},
		{"silent server, copy", true, 0, never, []attempt{{5 * s, "within 5s"}, {5 * s, "within 5s"}}},
		{"slow lookup, silent server", false, 10 * s, never, []attempt{{15 * s, "within 5s"}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := SyncerConfig{URL: "http://list.invalid", Client: slowClient(t, test.lookup, test.answer)}
				if test.copy {
					cfg.Path = inDir(t, string(encoded(t, some(3))))
				}
				syncer, err := NewSyncer(cfg)
				must(t, err)

				for i, want := range test.attempts {
					began := time.Now()
					got := errorText(syncer.Once(t.Context()))
					if took := time.Since(began); took != want.takes || !strings.Contains(got, want.err) || (got == "") != (want.err == "") {
						t.Errorf("attempt %d took %v, error %q; want %v, %q", i+1, took, got, want.takes, want.err)
					}
				}
			})
		})
	}
}
