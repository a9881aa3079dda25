package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kithtype"
)

// inProcess is an agent without a network.
type inProcess func(*httptest.ResponseRecorder, *http.Request)

func (serve inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set(httpwire.RevisionHeader, "1")
	serve(w, r)
	return w.Result(), nil
}

func TestRetryAfter(t *testing.T) {
	for _, c := range []struct {
		reason, outcome string
		timeout         time.Duration
		attempts        int
	}{
		{"overloaded", "not done", time.Minute, 6},
		{"overloaded", "not done", 2 * time.Second, 1},
		{"overloaded", "unknown", time.Minute, 1},
		{"full", "not done", time.Minute, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var times []time.Time
			api, _ := New("127.0.0.1", "", WithTransport(inProcess(func(w *httptest.ResponseRecorder, _ *http.Request) {
				if times = append(times, time.Now()); len(times) < 6 {
					w.Header().Set("Retry-After", "2")
					w.WriteHeader(http.StatusTooManyRequests)
					w.WriteString(`{"error": "no", "reason": "` + c.reason + `", "outcome": "` + c.outcome + `"}`)
				}
			})))

			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			if _, err := api.Set(ctx, "k", nil, WriteOptions{}); len(times) != c.attempts || (err == nil) != (c.attempts > 1) {
				t.Errorf("%v: %d attempts, %v", c, len(times), err)
			}

			var last time.Duration
			for i, at := range times[1:] {
				pause := at.Sub(times[i])
				if pause < 2*time.Second || pause > 4*time.Second || pause == last {
					t.Errorf("a pause of %v follows one of %v", pause, last)
				}
				last = pause
			}
		})
	}
}

func TestRefusalOfHandlerIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, _ := New("127.0.0.1", "", WithTransport(inProcess(func(w *httptest.ResponseRecorder, _ *http.Request) {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
			w.WriteString(`{"error": "no", "reason": "overloaded", "outcome": "not done"}`)
		})))

		began := time.Now()
		_, request := api.Request(t.Context(), "alpha", "busy", nil, CallOptions{})
		_, call := api.Call(t.Context(), "busy", nil, CallOptions{})
		if !errors.Is(request, ErrOverloaded) || !errors.Is(call, ErrOverloaded) || time.Since(began) > 0 {
			t.Errorf("after %v: %v; %v", time.Since(began), request, call)
		}
	})
}

func TestWritesWaitInClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent, refused atomic.Int64
		api, _ := New("127.0.0.1", "", WithTransport(inProcess(func(_ *httptest.ResponseRecorder, r *http.Request) {
			if r.Method != http.MethodGet {
				sent.Add(1)
				time.Sleep(5 * time.Second)
			}
		})))

		var writers sync.WaitGroup
		const burst = maxRequests * httpwire.UploadBurst / httpwire.UploadWindow
		for range burst + 10 {
			writers.Go(func() {
				_, err := api.Set(t.Context(), "k", nil, WriteOptions{})
				if errors.Is(err, ErrOverloaded) && OutcomeOf(err) == kithtype.NotDone {
					refused.Add(1)
				}
			})
		}
		if synctest.Wait(); sent.Load() != maxRequests {
			t.Errorf("%d were sent at once", sent.Load())
		}

		if _, err := api.Get(t.Context(), "k"); err != nil {
			t.Error(err)
		}
		if writers.Wait(); sent.Load() != burst || refused.Load() != 10 {
			t.Errorf("%d were sent and %d refused", sent.Load(), refused.Load())
		}
	})
}
