package remote

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

// ClientSession describes the session of a client.
type ClientSession struct {
	ID     uint64
	Client string
	TTL    time.Duration
}

// ClientSessions returns the sessions of all clients. It blocks as Barrier does.
func ClientSessions(ctx context.Context, r Replica) (all []ClientSession, err error) {
	if err := r.Barrier(ctx); err != nil {
		return nil, err
	}

	err = r.View(func(m *state.Machine) {
		for s := range m.Sessions() {
			if s.Client != "" {
				all = append(all, ClientSession{ID: s.ID, Client: s.Client, TTL: time.Duration(s.TTL) * time.Millisecond})
			}
		}
	})
	return all, err
}
