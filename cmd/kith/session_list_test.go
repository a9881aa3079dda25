package main

import (
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
)

func TestListAndEndSessions(t *testing.T) {
	m := newOwnMachine(t)
	node := m.start(kith.Config{Name: "alpha"})
	m.serve(node, httpapi.Config{})
	m.kith("sessions").want(t, exitOK, "no sessions")

	for _, id := range []string{"leak-1", "worker", "leak/2"} {
		c := node.Client(id, time.Hour)
		if _, err := c.Lock(id).Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Close()
	}

	m.kith("sessions", "leak").want(t, exitOK, "leak-1", "leak/2")
	m.kith("sessions", "", "--end").want(t, exitUsage, "needs a PREFIX")
	m.kith("sessions", "leak", "--end").want(t, exitOK, "ended 2 sessions")
	m.kith("locks", "leak").want(t, exitOK, "no lock is held")
	if left := decode[[]client.SessionInfo](t, m.kith("sessions", "--json").out); len(left) != 1 || left[0].Client != "worker" {
		t.Errorf("left: %+v", left)
	}
}
