package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
)

// fakeAgents answers the requests of a client in virtual time. The host of a request is the agent.
type fakeAgents func(http.ResponseWriter, *http.Request)

func (f fakeAgents) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (f fakeAgents) client(t *testing.T, addresses string) *Client {
	c, err := New(addresses, "", WithTransport(f))
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	c.clock = func() time.Duration { return time.Since(began) }
	return c
}

func TestRenewalUsesAllTimeAndAgents(t *testing.T) {
	const refuses, silent, far = -1, time.Hour, 1700 * time.Millisecond
	for name, test := range map[string]struct {
		delays  []time.Duration // of each agent, once the session is open
		dropped int32           // the number of a request that is lost
		lost    bool
	}{
		"sound":                 {delays: []time.Duration{0, 0, 0}},
		"distant agents":        {delays: []time.Duration{refuses, far, far}},
		"only the last answers": {delays: []time.Duration{silent, silent, silent, silent, far}},
		"a dead connection":     {delays: []time.Duration{0}, dropped: 3},
		"no agent answers":      {delays: []time.Duration{silent, refuses}, lost: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var requests atomic.Int32
				c := fakeAgents(func(w http.ResponseWriter, r *http.Request) {
					switch n, delay := requests.Add(1), test.delays[r.URL.Host[0]-'a']; {
					case n == 1:
					case n == test.dropped:
						<-r.Context().Done()
					case delay == refuses:
						w.WriteHeader(http.StatusServiceUnavailable)
					default:
						wakeup.Sleep(r.Context(), delay)
					}
					io.WriteString(w, `{"session":1,"ttl_ms":5000}`)
				}).client(t, "a,b,c,d,e"[:2*len(test.delays)-1])

				s, err := c.Session(t.Context(), SessionOptions{Grace: DefaultSessionTTL / 4})
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close(t.Context())

				time.Sleep(time.Minute)
				if cause := context.Cause(s.Context()); (cause != nil) != test.lost {
					t.Errorf("the cause of the session is %v", cause)
				}
				if n := requests.Load(); n > 70 {
					t.Errorf("%d requests in a minute", n)
				}
			})
		})
	}
}

func TestWaitChangeWithLostReply(t *testing.T) {
	for _, addresses := range []string{"a", "a,b"} {
		for _, at := range []kv.Revision{0, 1} {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				c := fakeAgents(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/watches/k" {
						<-r.Context().Done()
					}
					w.Header().Set(httpwire.RevisionHeader, fmt.Sprint(1+int(time.Since(began).Minutes())))
				}).client(t, addresses)

				ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
				defer cancel()
				if got, err := c.WaitChange(ctx, "k", at); got != 2 || err != nil {
					t.Errorf("%s, at %d: %d, %v", addresses, at, got, err)
				}
			})
		}
	}
}

func TestBackupFromSilentAgent(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer agent.Close()

	c := newTestClient(t, agent.URL)
	WithStreamTimeout(time.Millisecond)(c)
	if err := c.Backup(t.Context(), io.Discard); !isSilent(err) {
		t.Errorf("got %v", err)
	}
}

func TestHTTP2WindowIsInDocumentedRange(t *testing.T) {
	config := newTestClient(t, "a").shared.Transport.(*http.Transport).HTTP2
	if n := config.MaxReceiveBufferPerConnection; n >= 4<<20 || n < httpwire.SharedStreams*config.MaxReceiveBufferPerStream {
		t.Errorf("got %+v", config)
	}
}
