package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// TestWatchResumes: wherever a stream breaks, the caller gets each change once.
func TestWatchResumes(t *testing.T) {
	const (
		existsA = `{"kind":"written","key":"a","revision":1,"existing":true}`
		existsB = `{"kind":"written","key":"b","revision":2,"existing":true}`
		synced  = `{"kind":"synced","revision":2,"last":true}`
		resync  = `{"kind":"resync","revision":2,"previous":77}`
		first   = `{"kind":"written","key":"a","revision":3}`
		second  = `{"kind":"written","key":"b","revision":3}`
		third   = `{"kind":"deleted","key":"c","revision":3,"last":true}`
	)
	unreached := format(unreachedRevision)

	type stream struct {
		after  string
		events []string
	}
	for name, tt := range map[string]struct {
		streams []stream
		want    string
	}{
		"before the first event": {
			[]stream{{"0", nil}, {"0", []string{existsA, synced}}},
			"written a, synced",
		},
		"between revisions": {
			[]stream{{"0", []string{synced}}, {"2", []string{first, third}}},
			"synced, written a, deleted c",
		},
		"twice in a transaction": {
			[]stream{
				{"0", []string{synced, first}},
				{"2", []string{first, second}},
				{"2", []string{first, second, third}},
			},
			"synced, written a, written b, deleted c",
		},
		"in a transaction that is forgotten": {
			[]stream{{"0", []string{synced, first}}, {"2", []string{resync, existsA, synced, first}}},
			"synced, written a, resync after 2, written a, synced, written a",
		},
		"among the present keys": {
			[]stream{{"0", []string{existsA}}, {unreached, []string{resync, existsB, synced}}},
			"written a, resync after 0, written b, synced",
		},
		"at revision 0": {
			[]stream{{"0", []string{`{"kind":"synced","revision":0,"last":true}`}}, {unreached, []string{resync}}},
			"synced, resync after 0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var opened atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				i := int(opened.Add(1)) - 1
				if i >= len(tt.streams) {
					w.WriteHeader(http.StatusForbidden) // ends the watch
					return
				}
				if after := r.URL.Query().Get("after"); after != tt.streams[i].after {
					t.Errorf("stream %d begins after %s, want %s", i, after, tt.streams[i].after)
				}

				w.Header().Set("Content-Type", "text/event-stream")
				for _, event := range tt.streams[i].events {
					fmt.Fprintf(w, "event: x\ndata: %s\n\n", event)
				}
			}))
			defer server.Close()

			var got []string
			for change, err := range newTestClient(t, slices.Repeat([]string{server.URL}, 3)...).Watch(t.Context(), "", 0) {
				if change.Kind == kv.Resync {
					got = append(got, fmt.Sprint("resync after ", change.Previous))
				} else if err == nil {
					got = append(got, strings.TrimSpace(change.Kind.String()+" "+change.Key))
				}
			}
			if text := strings.Join(got, ", "); text != tt.want {
				t.Errorf("got  %s\nwant %s", text, tt.want)
			}
		})
	}
}

// TestWaitChangeSeesForgottenDeletion: the key is deleted while the wait is between two agents.
func TestWaitChangeSeesForgottenDeletion(t *testing.T) {
	var revision atomic.Uint64
	revision.Store(5)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, "/locks/"):
			w.Header().Set(httpwire.RevisionHeader, fmt.Sprint(revision.Load()))
		case revision.Swap(0) != 0:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			<-r.Context().Done()
		}
	}))
	defer server.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if got, err := newTestClient(t, server.URL, server.URL).WaitChange(ctx, "k", 0); got != 0 || err != nil {
		t.Errorf("got %d, error %v", got, err)
	}
}

func newTestClient(t *testing.T, addresses ...string) *Client {
	t.Helper()
	c, err := New(strings.Join(addresses, ","), "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestAttempts(t *testing.T) {
	lost := &UnreachableError{Err: io.ErrUnexpectedEOF}
	silent := &UnreachableError{Err: silence{}}
	noQuorum := &ReplyError{Code: http.StatusServiceUnavailable, Err: ErrNoQuorum}
	forbidden := &ReplyError{Code: http.StatusForbidden}

	type attempt struct {
		err      error
		accepted bool
		lasted   time.Duration
	}
	served, brief := attempt{lost, true, time.Minute}, attempt{ErrStreamEnded, true, 0}

	for name, tt := range map[string]struct {
		attempts []attempt
		want     string // after the last one
	}{
		"a connection is lost again and again": {slices.Repeat([]attempt{served}, 9), "retry"},
		"each agent ends the stream at once":   {[]attempt{brief, brief, brief}, "end"},
		"only some do":                         {[]attempt{brief, brief, served, brief}, "retry"},
		"all agents are down":                  {[]attempt{served, {err: lost}}, "end"},
		"all agents become silent":             {[]attempt{served, {err: silent}}, "report"},
		"no agent has ever replied":            {[]attempt{{err: silent}}, "end"},
		"there is no majority":                 {[]attempt{{err: noQuorum}}, "report"},
		"the token is refused":                 {[]attempt{served, {err: forbidden}}, "end"},
	} {
		a, got := newTestClient(t, "a", "b").newAttempts(), ""
		for _, at := range tt.attempts {
			switch stale, final := a.failed(at.err, at.accepted, at.lasted); {
			case final != nil:
				got = "end"
			case stale != nil:
				got = "report"
			default:
				got = "retry"
			}
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}
