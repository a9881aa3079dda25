package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/kith-go/kith/transport"
)

// A subscription moves from an old agent to a new one. Only the new one gets the parameter, and
// neither passes on a longer topic.
func TestSubscribeExactWithOldAgent(t *testing.T) {
	send := func(w http.ResponseWriter, topics ...string) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, "event: ready\ndata: {\"kind\":\"ready\"}\n\n")
		for _, topic := range topics {
			fmt.Fprintf(w, "event: message\ndata: {\"kind\":\"message\",\"topic\":%q}\n\n", topic)
		}
	}

	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("exact") {
			http.Error(w, `{"error":"there is no parameter \"exact\" here; there are: []"}`, http.StatusBadRequest)
			return
		}
		send(w, "user.17", "user.1", "user.1/a")
	}))
	defer older.Close()

	newer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/subscribe/user.1" && r.URL.Query().Get("exact") != "true" {
			t.Errorf("the new agent got %s", r.URL)
		}
		send(w, "user.1")
	}))
	defer newer.Close()

	c := newTestClient(t, older.URL, newer.URL)
	want := []string{"ready ", "message user.1", "lag ", "message user.1"}
	var got []string
	for p, err := range c.SubscribeExact(t.Context(), "user.1") {
		if err != nil {
			t.Fatal(err)
		}
		if got = append(got, p.Kind+" "+p.Topic); len(got) == len(want) {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	var err error
	for _, err = range c.SubscribeExact(t.Context(), "") {
		break
	}
	if !errors.Is(err, transport.ErrSubject) {
		t.Errorf("an empty topic: %v", err)
	}
}
