package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/testutil/wait"
)

//lint:file-ignore SA1019 These are the tests of the deprecated names.

func TestAgreement(t *testing.T) {
	f := newFake(t)
	f.status.Consensus = &kith.ConsensusStatus{State: "bootstrapping", Waiting: []string{"bravo"}}
	srv, c := serve(t, New(f, Options{}), "")

	var raw struct{ Agreement, Consensus struct{ State string } }
	if err := json.Unmarshal([]byte(send(t, srv.URL, "GET", "/status", "").body), &raw); err != nil {
		t.Fatal(err)
	}
	if raw.Agreement.State != "founding" || raw.Consensus.State != "bootstrapping" {
		t.Errorf("GET /status: %+v", raw)
	}

	f.update(func() {
		members := []kith.ConsensusMember{{Name: "bravo", Voter: true, Lag: 3}}
		f.status.Consensus = &kith.ConsensusStatus{State: "leader", Revision: 7, Members: members}
	})
	status, err := c.Status(t.Context())
	if a := status.Agreement; err != nil || a.Revision != 7 || *a.Members[0].Lag != 3 {
		t.Errorf("Status: %+v, %v", a, err)
	}
}

func TestPlacesAndBreak(t *testing.T) {
	addr, _, _ := oneNode(t)
	ctx := t.Context()
	s := sessionAt(t, addr, SessionOptions{})
	c := s.Client()

	held, err := s.Lock(ctx, "k", LockOptions{Data: []byte("d")})
	if err != nil {
		t.Fatal(err)
	}
	var seat Seat
	if seat, err = s.Join(ctx, "g", JoinOptions{}); err != nil {
		t.Fatal(err)
	}

	// Without data=true, only the places have the data.
	var q Queue
	if err := json.Unmarshal([]byte(send(t, c.URL(), "GET", "/locks/k?explain=true", "").body), &q); err != nil {
		t.Fatal(err)
	}
	if len(q.Places) != 1 || string(q.Places[0].Data) != "d" || q.Slots[0].Data != nil {
		t.Errorf("explain: %+v", q)
	}
	if q, err := pull(t, c.WatchGroup(ctx, "g", 0))(); err != nil || len(q.Places) != 1 {
		t.Errorf("watch: %+v, %v", q, err)
	}

	if err := errors.Join(c.BreakLock(ctx, "k", held.Token()), c.BreakGroup(ctx, "g", seat.Token())); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "both are revoked", func() bool {
		return context.Cause(held.Context()) == ErrRevoked && context.Cause(seat.Context()) == ErrRevoked
	})
}

// TestFindInPlaces: a queue that a program of 0.2.0 has built or stored has no Slots.
func TestFindInPlaces(t *testing.T) {
	q := Queue{Places: []Place{{Name: "a", Token: 3}, {Name: "b", Token: 5}}}
	if place, ok := q.Find(5); !ok || place.Name != "b" {
		t.Errorf("Find(5) = %+v, %v", place, ok)
	}
	if _, ok := q.Find(4); ok {
		t.Error("found a token that no place has")
	}
}

func TestJoinWithLimit(t *testing.T) {
	addr, _, _ := oneNode(t)
	join := func(id, query string) int {
		return send(t, "http://"+addr, "POST", "/groups/g?limit=1"+query, "", httpwire.ClientHeader, id).code
	}

	if code := join("a", ""); code != http.StatusOK {
		t.Fatalf("the first member: %d", code)
	}
	if code := join("b", "&try=true"); code != http.StatusLocked {
		t.Errorf("a second member that does not wait: %d", code)
	}
	if code := join("b", "&timeout=100ms"); code == http.StatusOK {
		t.Error("a second member did not wait")
	}
}

func TestOnRenewed(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, b *bubble) {
		c := b.client("alpha")
		defer c.Close()

		deadlines := make(chan time.Duration, 100)
		s, err := c.Session(t.Context(), SessionOptions{OnRenewed: func(d time.Duration) { deadlines <- d }})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close(t.Context())

		first := <-deadlines
		if first != s.Deadline() {
			t.Errorf("the first deadline is %v, want %v", first, s.Deadline())
		}
		<-s.Renewed()
		if second := <-deadlines; second <= first || second != s.Deadline() {
			t.Errorf("the deadline after %v is %v, want %v", first, second, s.Deadline())
		}

		_, err = c.Session(t.Context(), SessionOptions{OnRenewed: func() {}})
		if err == nil || !strings.Contains(err.Error(), "OnRenewed is a func()") {
			t.Errorf("a function of another type: %v", err)
		}
	})
}
