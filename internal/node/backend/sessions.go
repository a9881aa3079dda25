package backend

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/lock"
)

// Session is a session in the replicated state.
type Session struct {
	ID     uint64
	Client string // an encoded [Owner], "" for the session of a node
	TTL    time.Duration
}

func newSession(s state.Session) Session {
	return Session{ID: s.ID, Client: s.Client, TTL: time.Duration(s.TTL) * time.Millisecond}
}

// Session returns the session with this ID.
func (s State) Session(id uint64) (_ Session, found bool, err error) {
	var session state.Session
	err = s.replica.View(func(m *state.Machine) { session, found = m.Session(id) })
	return newSession(session), found, err
}

// FindSession returns the session of a client. The error is kith.ErrSessionEnded if there is none,
// or if id is not 0 and the client has a different session.
func (s State) FindSession(ctx context.Context, client string, id uint64) (Session, error) {
	session, err := remote.FindSession(ctx, s.replica, client, id)
	return newSession(session), err
}

// SessionUse says whether a client has a session, and whether that has slots.
type SessionUse int

// The uses of a session.
const (
	SessionInUse SessionUse = iota // it has slots, or this node has no state
	SessionEmpty                   // it has no slots
	SessionEnded                   // the client has no session
)

// SessionUses returns the use of each client's session.
func (s State) SessionUses(clients ...string) []SessionUse {
	uses := make([]SessionUse, len(clients))
	_ = s.replica.View(func(m *state.Machine) {
		for i, client := range clients {
			uses[i] = sessionUse(m, client)
		}
	})
	return uses
}

func sessionUse(m *state.Machine, client string) SessionUse {
	session, found := m.ClientSession(client)
	if !found {
		return SessionEnded
	}
	for range m.SessionSlots(session.ID) {
		return SessionInUse
	}
	return SessionEmpty
}

// RenewSession renews the session of a client. If there is none, it opens one unless ttl is 0.
func (s State) RenewSession(ctx context.Context, client string, ttl time.Duration) (Session, error) {
	session, err := remote.RenewSession(ctx, s.replica, client, ttl)
	if err != nil {
		return Session{}, err
	}
	return Session{ID: session.ID, Client: client, TTL: session.TTL}, nil
}

// EndSession ends the session of a client.
func (s State) EndSession(ctx context.Context, client string) error {
	return remote.EndSession(ctx, s.replica, client)
}

// Sessions returns the sessions of all clients.
func (s State) Sessions(ctx context.Context) ([]client.SessionInfo, error) {
	list := []client.SessionInfo{}
	all, err := remote.ClientSessions(ctx, s.replica)
	for _, session := range all {
		o := DecodeOwner(session.Client)
		list = append(list, client.SessionInfo{Session: session.ID, Client: o.Name, TTL: client.Millis(session.TTL), Node: o.Node})
	}
	return list, err
}

// Revocations returns the slots of a session that were revoked.
func (s State) Revocations(ctx context.Context, session uint64) (all []client.Revocation) {
	for _, slot := range remote.Revocations(ctx, s.replica, session) {
		kind, name := httpwire.KindGroup, slot.Queue
		if slot.Kind == Lock {
			kind, name = httpwire.DescribeLock(slot.Queue)
		}
		all = append(all, client.Revocation{Kind: kind, Name: name, Token: slot.Token})
	}
	return all
}

// AttemptRange is the range of attempt numbers that one program uses in a session that several
// programs may share.
type AttemptRange struct{ First, Last uint64 }

// took reports whether one of the attempts has taken the slot.
func (a AttemptRange) took(s *state.Slot) bool {
	n, err := strconv.ParseUint(attemptOf(s), 10, 64)
	return err == nil && a.First <= n && n <= a.Last
}

// attemptOf returns the number of the attempt that has taken a slot, "" if it had none.
func attemptOf(s *state.Slot) string {
	return strings.TrimPrefix(strings.TrimPrefix(s.Member, queue.Name(s.Member)), "#")
}

// RevokeOthers returns nil if all slots of the client's session were taken by the caller's own
// attempts. Otherwise other programs rely on the session, and it asks them to stop first (S13). The
// error is then lock.ErrHeld if it has revoked a slot now, and lock.ErrRevoked if all slots were
// already revoked.
func (s State) RevokeOthers(ctx context.Context, client string, own AttemptRange) error {
	if err := s.replica.Barrier(ctx); err != nil {
		return err
	}

	others := 0
	unasked := make(map[uint64]*statepb.QueueName) // by token
	err := s.replica.View(func(m *state.Machine) {
		session, _ := m.ClientSession(client)
		for q, slot := range m.SessionSlots(session.ID) {
			if own.took(slot) {
				continue
			}
			if others++; !slot.Revoked {
				unasked[slot.Token] = &statepb.QueueName{Kind: q.Kind, Name: q.Name}
			}
		}
	})
	if err != nil || others == 0 {
		return err
	}

	const format = "%w: other programs have %d slots in the session, and were asked to release them"
	if len(unasked) == 0 {
		return notDone(fmt.Errorf(format, lock.ErrRevoked, others))
	}

	for token, name := range unasked {
		if _, err := remote.Revoke(ctx, s.replica, name, token); err != nil && !errors.Is(err, lock.ErrLost) {
			return outcome.AtLeast(err, outcome.Unknown) // others may have been revoked
		}
	}
	return notDone(fmt.Errorf(format, lock.ErrHeld, others))
}
