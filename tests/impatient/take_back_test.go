package impatient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/tests/sim"
)

// An agent that is cut off answers "timed out", but cannot give up the slot.
func TestTimeoutAtAgentThatIsCutOff(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		agent, other := s.replicas[0].Load(), s.replicas[1].Load()
		sim.MustAcquire(s.t, other.Node, "job")

		failed := make(chan error)
		go func() {
			failed <- errOf(agent.session.Lock(sim.WithTimeout(s.t, time.Second), "job", client.LockOptions{}))
		}()
		s.awaitSlots(other, 2)
		s.cluster.Partition([]string{agent.Name()})

		if e, ok := errors.AsType[*client.ReplyError](<-failed); !ok || e.Code != http.StatusRequestTimeout {
			s.t.Fatalf("got %v, want the agent's time-out", e)
		}
		s.awaitSlots(other, 1)
	})
}

// A proxy drops the connection of the first attempt, and delivers that attempt after the second.
func TestAttemptThatArrivesAfterTheNext(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		r := s.replicas[0].Load()
		var delayed *http.Request
		session := r.sessionThrough(func(attempt *http.Request) (*http.Response, error) {
			if delayed != nil {
				return r.http1.RoundTrip(attempt)
			}
			delayed = attempt.Clone(context.Background())
			httptrace.ContextClientTrace(attempt.Context()).GotConn(httptrace.GotConnInfo{})
			return nil, io.EOF
		})

		held := must(session.Lock(s.t.Context(), "job", client.LockOptions{Name: "worker", Limit: 2}))
		must(r.http1.RoundTrip(delayed)).Body.Close()
		s.awaitSlots(r, 2)
		s.awaitSlots(r, 1)
		sim.Must(s.t, held.Release(s.t.Context()))
	})
}

// A proxy removes the token from the reply.
func TestGrantWithoutToken(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		r := s.replicas[0].Load()
		session := r.sessionThrough(func(attempt *http.Request) (*http.Response, error) {
			resp := must(r.http1.RoundTrip(attempt))
			resp.Header.Del(httpwire.TokenHeader)
			return resp, nil
		})

		if _, err := session.Lock(s.t.Context(), "job", client.LockOptions{}); !errors.Is(err, httpwire.ErrInvalidReply) {
			s.t.Fatalf("got %v", err)
		}
		s.awaitSlots(r, 0)
	})
}

// awaitSlots waits until a replica sees n slots in the lock "job".
func (s *site) awaitSlots(r *replica, n int) {
	s.t.Helper()
	wait.Until(s.t, fmt.Sprint("the number of slots is ", n), func() bool { return len(sim.LockQueue(s.t, r.Node, "job")) == n })
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// sessionThrough returns a session whose attempts to take a slot are sent by proxy.
func (m *machine) sessionThrough(proxy roundTripFunc) *client.Session {
	var via roundTripFunc = func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodPost && r.URL.Query().Has("attempt") {
			return proxy(r)
		}
		return m.http1.RoundTrip(r)
	}
	return m.openSession("intercepted", must(client.New(m.apiAddr, token, client.WithTransport(via))))
}
