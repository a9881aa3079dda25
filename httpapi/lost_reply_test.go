package httpapi_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
)

// lossyProxy loses the reply to the first request for a lock, and keeps that request open.
type lossyProxy struct {
	http.Transport
	lost atomic.Bool
}

func (p *lossyProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.Transport.RoundTrip(r)
	if err != nil || !r.URL.Query().Has("attempt") || p.lost.Swap(true) {
		return resp, err
	}

	resp.Body.Close()
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestLockWithLostGrant(t *testing.T) {
	long.Test(t)
	api := newProgram(t, kith.Config{}).start(t, httpapi.Config{Open: true})
	c, err := client.New(api.URL(), "", client.WithTransport(new(lossyProxy)))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := c.Session(ctx, client.SessionOptions{TTL: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(ctx)

	held, err := s.Lock(ctx, "job", client.LockOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if q, err := c.ExplainLock(ctx, "job"); err != nil || len(q.Slots) != 1 || q.Slots[0].Token != held.Token() {
		t.Errorf("got %+v, %v", q, err)
	}
}
