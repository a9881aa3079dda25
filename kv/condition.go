package kv

import (
	"fmt"
	"strconv"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Condition makes a change depend on the state at the moment when the change is committed. Set and
// Delete take conditions on their own key; Of names another key. The zero Condition is invalid.
type Condition struct{ encoded *statepb.Condition }

func (Condition) setOption() {}

// IfRevision holds if the key is at revision r, with 0 if it does not exist. For [Event.Fire] it
// is the revision at which the event was last fired.
func IfRevision(r Revision) Condition {
	return Condition{&statepb.Condition{Revision: uint64(r)}}
}

// IfAbsent holds if the key does not exist.
func IfAbsent() Condition { return IfRevision(0) }

// IfExists holds if the key exists.
func IfExists() Condition {
	return Condition{&statepb.Condition{Test: statepb.Condition_KEY_EXISTS}}
}

// IfValue holds if the key exists and has exactly this value. Do not modify value before the call
// that uses the condition has returned.
func IfValue(value []byte) Condition {
	return Condition{&statepb.Condition{Test: statepb.Condition_VALUE_IS, Value: value}}
}

// Holder is a held lock or a membership of a group: a *lock.Held or a *group.Member.
type Holder interface {
	// Fence identifies what is held: kind is "lock" or "group", name that of the lock or group, and token the fencing
	// token. If first is not 0, a group member must also be among the first members, as many as that.
	Fence() (kind, name string, token, first uint64)
}

// IfHeld holds if the lock is still held when the change is committed, so that a holder that was paused and has lost
// it cannot write any more. For a member of a group it holds if the member leads.
func IfHeld(h Holder) Condition {
	if h == nil {
		return Condition{}
	}
	kind, name, token, first := h.Fence()
	c := &statepb.Condition{Test: statepb.Condition_SLOT_HOLDS, Name: name, Token: token, First: first}
	switch kind {
	case "lock":
	case "group":
		c.Queue = statepb.QueueName_GROUP
	default:
		return Condition{}
	}
	return Condition{c}
}

// Of returns c as a condition on this key.
func (c Condition) Of(key string) Condition {
	e := c.encoded
	if e == nil || e.Test == statepb.Condition_SLOT_HOLDS {
		return c
	}
	return Condition{&statepb.Condition{Test: e.Test, Name: key, Revision: e.Revision, Value: e.Value}}
}

// String describes the condition.
func (c Condition) String() string {
	e := c.encoded
	if e == nil {
		return "an invalid condition"
	}
	key := "the key"
	if e.Name != "" {
		key = strconv.Quote(e.Name)
	}
	switch {
	case e.Test == statepb.Condition_SLOT_HOLDS:
		return fmt.Sprintf("%s held with token %d", key, e.Token)
	case e.Test == statepb.Condition_KEY_EXISTS:
		return key + " to exist"
	case e.Test == statepb.Condition_VALUE_IS:
		return key + " to have another value"
	case e.Revision == 0:
		return key + " not to exist"
	}
	return fmt.Sprintf("%s at revision %d", key, e.Revision)
}
