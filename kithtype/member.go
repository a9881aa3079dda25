package kithtype

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// MemberStatus is a member's state according to gossip. The zero value stands for a node that
// gossip has never seen.
type MemberStatus uint8

const (
	// StatusAlive: the member answers probes, from this node or from another one.
	StatusAlive MemberStatus = iota + 1
	// StatusLeaving: the member announced that it leaves, and still answers.
	StatusLeaving
	// StatusLeft: the member left on purpose.
	StatusLeft
	// StatusFailed: the member has crashed, or it stopped answering and did not refute the
	// suspicion in time. It may be dead, paused or cut off.
	StatusFailed
)

var statusNames = [...]string{"none", "alive", "leaving", "left", "failed"}

// String returns the lower-case word for s, such as "alive".
func (s MemberStatus) String() string {
	if int(s) < len(statusNames) {
		return statusNames[s]
	}
	return "status(" + strconv.Itoa(int(s)) + ")"
}

// MarshalText encodes s as its word.
func (s MemberStatus) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText decodes a word that [MemberStatus.MarshalText] wrote.
func (s *MemberStatus) UnmarshalText(text []byte) error {
	i := slices.Index(statusNames[:], string(text))
	if i < 0 {
		return fmt.Errorf("membership: unknown status %q", text)
	}
	*s = MemberStatus(i)
	return nil
}

// Incarnation identifies one start of a node. It consists of the wall clock at the start
// (microseconds since 1970) and twelve random bits. Later starts have larger values unless the
// node's clock is set back, so safety must depend on equality alone. Zero means unknown.
type Incarnation uint64

// Started returns when the node started, by its own clock. It is zero if i is zero.
func (i Incarnation) Started() time.Time {
	if i == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(i >> 12))
}

// String returns sixteen hexadecimal digits.
func (i Incarnation) String() string { return fmt.Sprintf("%016x", uint64(i)) }

// MarshalText encodes i as [Incarnation.String] does.
func (i Incarnation) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText decodes up to sixteen hexadecimal digits.
func (i *Incarnation) UnmarshalText(text []byte) error {
	v, err := strconv.ParseUint(string(text), 16, 64)
	if err != nil {
		return fmt.Errorf("membership: incarnation %q is not a hexadecimal number", text)
	}
	*i = Incarnation(v)
	return nil
}
