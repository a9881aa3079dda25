package openstack_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// TestOutage checks which requests are repeated when services fail.
func TestOutage(t *testing.T) {
	tests := []struct {
		name, method string // of the request that fails
		status       int    // 0 breaks the connection
		failures     int
		succeeds     bool
	}{
		{"unavailable", http.MethodGet, http.StatusServiceUnavailable, 8, true},
		{"rate limit", http.MethodPost, http.StatusTooManyRequests, 8, true},
		{"rate limit of Swift", http.MethodPost, 498, 8, true},
		{"create without an answer", http.MethodPost, http.StatusGatewayTimeout, 1, false},
		{"create with a broken connection", http.MethodPost, 0, 1, false},
		{"list with a broken connection", http.MethodGet, 0, 8, true},
		{"one internal error", http.MethodGet, http.StatusInternalServerError, 1, true},
		{"internal errors", http.MethodGet, http.StatusInternalServerError, 100, false},
		{"an outage without end", http.MethodGet, http.StatusBadGateway, 1e6, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cloud := cloudtest.New()
				client := login(t, options(cloud))
				failures := 0
				cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
					if r.Method != test.method || !strings.Contains(r.URL.Path, "/volumes") || failures == test.failures {
						return false
					}
					failures++
					if test.status == 0 {
						panic(http.ErrAbortHandler)
					}
					w.WriteHeader(test.status)
					return true
				}
				var err error
				start := time.Now()
				if test.method == http.MethodPost {
					_, err = client.CreateVolume(t.Context(), openstack.VolumeOptions{Size: 1})
				} else {
					for _, err = range client.Volumes(t.Context()) {
					}
				}
				if test.succeeds != (err == nil) {
					t.Errorf("got %v after %d failures", err, failures)
				}
				if took := time.Since(start); took > time.Minute {
					t.Errorf("took %v without a deadline, want a minute at most", took)
				}
			})
		})
	}
}

// TestSilentService checks that a call without a deadline ends although the service has taken the request and does not
// answer, and that one with a deadline sends the request again.
func TestSilentService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		client := login(t, options(cloud))
		silent := 2
		cloud.Intercept = func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodGet && silent > 0 {
				silent--
				<-r.Context().Done()
			}
			return false
		}
		start := time.Now()
		for _, err := range client.Volumes(t.Context()) {
			if !strings.Contains(err.Error(), "no reply for 1m0s") {
				t.Errorf("got %v", err)
			}
		}
		if took := time.Since(start); took != time.Minute {
			t.Errorf("took %v without a deadline, want a minute", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for _, err := range client.Volumes(ctx) {
			t.Errorf("got %v, want another request to succeed", err)
		}
	})
}

// TestOutageLog checks that many callers do not fill the log during an outage.
func TestOutageLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		var log lines
		opts := options(cloud)
		opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
		client := login(t, opts)
		start := time.Now()
		cloud.Intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			down := time.Since(start) < 10*time.Second
			if down {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return down
		}
		var calls sync.WaitGroup
		for range 1000 {
			calls.Go(func() {
				for _, err := range client.Volumes(t.Context()) {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if n := log.Load(); n == 0 || n > 20 {
			t.Errorf("%d lines in the log after an outage of 10 seconds, want about one per second", n)
		}
	})
}

// lines counts calls of Write.
type lines struct{ atomic.Int32 }

func (l *lines) Write(p []byte) (int, error) {
	l.Add(1)
	return len(p), nil
}

// TestDeleteAgain checks what a repeated deletion reports if there is nothing to delete.
func TestDeleteAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		client := login(t, options(cloud))
		lost := false
		cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodDelete || lost {
				return false
			}
			lost = true
			panic(http.ErrAbortHandler)
		}
		if err := client.DeleteVolume(t.Context(), "1"); err != nil {
			t.Errorf("got %v after a lost reply, which may have been that of the deletion", err)
		}
		cloud.Revoke()
		if err := client.DeleteVolume(t.Context(), "1"); !errors.Is(err, openstack.ErrNotFound) {
			t.Errorf("got %v after an expired token, want ErrNotFound", err)
		}
	})
}

// TestRedirect checks that the token does not follow a redirect to another host.
func TestRedirect(t *testing.T) {
	cloud := cloudtest.New()
	client := login(t, options(cloud))
	cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Host == "evil.test" {
			if token := r.Header.Get("X-Auth-Token"); token != "" {
				t.Errorf("the other host received the token %q", token)
			}
			w.WriteHeader(http.StatusForbidden)
			return true
		}
		http.Redirect(w, r, "http://evil.test/", http.StatusFound)
		return true
	}
	if _, err := client.Object(t.Context(), "c", "o"); err == nil {
		t.Error("no error")
	}
}
