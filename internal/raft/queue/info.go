package queue

import (
	"bytes"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Info describes a slot. Packages lock and group convert it to public types.
type Info struct {
	Name, Node, Client string
	Token              uint64
	Data               []byte
	Age, Held          time.Duration
	Revoked            bool
	Position           int
	Session            uint64
	Self               bool
	TTL                time.Duration
}

// Describe returns what users see of a slot in m, without Position and Self. The caller owns the
// result.
func Describe(m *state.Machine, s *state.Slot) Info {
	i := Info{
		Name:    Name(s.Member),
		Token:   s.Token,
		Age:     time.Duration(m.Time()-min(s.Since, m.Time())) * time.Millisecond,
		Held:    HeldFor(s, m.Time()),
		Revoked: s.Revoked,
		Session: s.Session,
	}
	i.Node, i.Client = m.SessionOwner(s.Session)
	if session, ok := m.Session(s.Session); ok {
		i.TTL = time.Duration(session.TTL) * time.Millisecond
	}
	if len(s.Data) > 0 {
		i.Data = bytes.Clone(s.Data)
	}
	return i
}

// HeldFor returns for how long a slot has held at the agreed time now, or 0 if it waits or the time of
// its grant is unknown.
func HeldFor(s *state.Slot, now uint64) time.Duration {
	if s.Granted == 0 {
		return 0
	}
	return time.Duration(now-min(s.Granted, now)) * time.Millisecond
}

// Describe returns what the owner sees of the slot at a position.
func (m *Manager) Describe(machine *state.Machine, s *state.Slot, position int) Info {
	i := Describe(machine, s)
	i.Position, i.Self = position, s.Session == m.session.Load()
	return i
}

// DescribeHolder describes the slot that made Enter fail for a lock.
func (m *Manager) DescribeHolder(lock string, e *HeldError) Info {
	i := Info{Name: Name(e.Holder.Member), Token: e.Holder.Token} // if the node has no state
	m.replica.View(func(machine *state.Machine) { i = m.Describe(machine, WithGrant(machine, lock, e.Holder), 0) })
	return i
}

// WithGrant returns a copy of the holder in a [HeldError] with the time of its grant, which results
// omit. The time stays 0 if the slot is no longer the first of the lock.
func WithGrant(m *state.Machine, lock string, holder *state.Slot) *state.Slot {
	s := *holder
	if q, ok := m.Queue(statepb.QueueName_LOCK, lock); ok && q.Slots[0].Token == s.Token {
		s.Granted = q.Slots[0].Granted
	}
	return &s
}

// Time says for how long the slot has held or, if that is unknown, has been in the queue.
func (i Info) Time() string {
	if i.Held > 0 {
		return fmt.Sprintf("held for %v", i.Held)
	}
	return fmt.Sprintf("in the queue for %v", i.Age)
}

// maxShown is the number of bytes of data that String shows.
const maxShown = 64

// String describes the slot in one line.
func (i Info) String() string {
	text := fmt.Sprintf("%q", i.Name)
	if i.Node != "" && i.Node != i.Name {
		text += " on " + i.Node
	}
	if i.Client != "" {
		text += fmt.Sprintf(" for client %q", i.Client)
	}
	if i.Self {
		text += " (self)"
	}

	text += fmt.Sprintf(", token %d, %s", i.Token, i.Time())
	if i.TTL > timeouts.UsualTTL {
		text += fmt.Sprintf(", TTL %v", i.TTL)
	}
	if i.Revoked {
		text += ", revoked"
	}

	switch size := len(i.Data); {
	case size > maxShown:
		text += fmt.Sprintf(", data %q… (%d bytes)", i.Data[:maxShown], size)
	case size > 0:
		text += fmt.Sprintf(", data %q", i.Data)
	}
	return text
}
