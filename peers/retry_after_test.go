package peers

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// busyServer refuses all requests, and records when they came.
type busyServer struct {
	header http.Header
	times  []time.Time
}

func (s *busyServer) RoundTrip(*http.Request) (*http.Response, error) {
	s.times = append(s.times, time.Now())
	return &http.Response{StatusCode: http.StatusTooManyRequests, Header: s.header, Body: http.NoBody}, nil
}

func TestSyncerObeysRetryAfter(t *testing.T) {
	const usual = 5 * time.Second
	for value, want := range map[string]time.Duration{
		"600":                           10 * time.Minute,
		"Mon, 02 Jan 2006 15:20:00 GMT": 20 * time.Minute,
		"Mon, 02 Jan 2006 14:00:00 GMT": usual,
		"99999999":                      time.Hour,
		"0":                             usual,
		"-1":                            usual,
		"soon":                          usual,
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &busyServer{header: http.Header{"Retry-After": {value}, "Date": {"Mon, 02 Jan 2006 15:00:00 GMT"}}}
			s, err := NewSyncer(SyncerConfig{URL: "http://localhost/peers", Client: &http.Client{Transport: server}})
			must(t, err)

			ctx, cancel := context.WithTimeout(t.Context(), 2*want)
			defer cancel()
			_ = s.Run(ctx)

			if len(server.times) != 2 || server.times[1].Sub(server.times[0]) < want {
				t.Errorf("Retry-After %s: requests at %v, want the second after %v", value, server.times, want)
			}
		})
	}
}
