package membership

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/kithtype"
)

// Status is a member's state according to gossip. The zero Status is invalid; it stands for "never
// seen" where a Member is absent. Its text form is a lower-case word, such as "alive".
type Status = kithtype.MemberStatus

const (
	// StatusAlive: the member answers probes, from this node or from another one.
	StatusAlive = kithtype.StatusAlive
	// StatusLeaving: the member announced that it leaves, and still answers.
	StatusLeaving = kithtype.StatusLeaving
	// StatusLeft: the member left on purpose.
	StatusLeft = kithtype.StatusLeft
	// StatusFailed: the member has crashed, or it stopped answering and did not refute the
	// suspicion in time. It may be dead, paused or cut off.
	StatusFailed = kithtype.StatusFailed
)

// Incarnation identifies one start of a node; zero means unknown. Later starts have larger values
// unless the node's clock is set back, so safety must depend on equality alone. See
// [kithtype.Incarnation] for its methods.
type Incarnation = kithtype.Incarnation

// NewIncarnation returns the incarnation of a start at time now; random supplies the low twelve bits.
func NewIncarnation(now time.Time, random uint64) Incarnation {
	return Incarnation(uint64(now.UnixMicro())<<12 | random&0xfff)
}

// Member is what this node knows about one node by gossip, itself included. Code that receives a
// Member owns its Tags.
type Member struct {
	// Name is unique among live members. PID is the member's precedence, as in its peers file; 0 without one.
	Name string
	PID  uint32
	// Addr is the control address that the member advertises.
	Addr netip.AddrPort
	// MessagePort is where the member receives messages, 0 if it does not.
	MessagePort uint16
	// Since is when this node learnt of Status, by its own clock.
	Status Status
	Since  time.Time
	// Incarnation changes with every start of the member.
	Incarnation Incarnation
	// Version is the release of kith that the member runs, "" if unknown.
	Version string
	// Tags are the member's own labels; nil when it has none.
	Tags map[string]string
	// Zone is the zone that the member announces, else the zone of its entry in the peers list, else
	// its tag "zone" if that is a valid name; "" if it has none.
	Zone string
	// RTT is the round trip of this node's latest probe of the member; 0 while there is none.
	// Probes do not count while either node is busy, once it has noticed that: within half a second.
	RTT time.Duration
	// Unreachable reports that this node's own latest attempt to reach the member failed, and Reason
	// says why. It is independent of Status. A member that is alive and unreachable is cut off from
	// this node alone, or its crash is not yet detected.
	Unreachable bool
	Reason      string
	// Local marks this node itself.
	Local bool
	// Observer marks a node that is in no peers list and never votes; see kith's Config.Observer.
	// It is forgotten as soon as it has left or failed, and is never marked as Unreachable.
	Observer bool
	// Feature is the highest feature level that the member supports. It is 0 if unknown.
	Feature uint64

	ownZone string // the zone that the member announces
}

// clone returns a copy of m that shares nothing with it.
func (m Member) clone() Member {
	m.Tags = maps.Clone(m.Tags)
	return m
}

// isRunning reports whether m is alive or leaving.
func (m Member) isRunning() bool { return m.Status == StatusAlive || m.Status == StatusLeaving }

// isNew reports whether m has just begun to run.
func (m Member) isNew() bool { return m.isRunning() && time.Since(m.Since) < newcomerTime }

// Compare orders members by PID, then by name; members without a PID come last. It suits slices.SortFunc.
func Compare(a, b Member) int {
	// PID-1 wraps 0 to the largest value, which puts "no PID" last.
	return cmp.Or(cmp.Compare(a.PID-1, b.PID-1), cmp.Compare(a.Name, b.Name))
}

// ChangeKind is what happened to a member.
type ChangeKind uint8

const (
	// Joined: a name not known before is alive.
	Joined ChangeKind = iota + 1
	// Returned: a member that had left or failed is alive again.
	Returned
	// Restarted: a member that was alive is alive in another incarnation. It has restarted before its
	// end was noticed. Otherwise it has Failed or Left, and then Returned.
	Restarted
	// Updated: the member's tags, zone, precedence, version or address changed. Only
	// [Gossip.WatchTags] reports a change of tags alone.
	Updated
	// Leaving: the member announced that it leaves.
	Leaving
	// Left: the member left on purpose.
	Left
	// Failed: the member has crashed, or stopped answering.
	Failed
	// Unreachable: this node's own attempt to reach the member failed; see Member.Unreachable.
	Unreachable
	// Reachable: this node reaches the member again.
	Reachable
	// Forgotten: a member that left or failed was removed from the view. That happens after six hours,
	// sooner if more than 64 such members are not seed peers, and at once for an observer.
	Forgotten
)

var changeNames = [...]string{"none", "joined", "returned", "restarted", "updated",
	"leaving", "left", "failed", "unreachable", "reachable", "forgotten"}

// String returns the lower-case word for k, such as "joined".
func (k ChangeKind) String() string {
	if int(k) < len(changeNames) {
		return changeNames[k]
	}
	return "change(" + strconv.Itoa(int(k)) + ")"
}

// MarshalText encodes k as its word.
func (k ChangeKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText decodes a word that [ChangeKind.MarshalText] wrote.
func (k *ChangeKind) UnmarshalText(text []byte) error {
	i := slices.Index(changeNames[:], string(text))
	if i < 0 {
		return fmt.Errorf("membership: unknown change %q", text)
	}
	*k = ChangeKind(i)
	return nil
}

// Change is one event of a member.
type Change struct {
	// Kind says what has happened.
	Kind ChangeKind
	// Member is the member after the change, and Previous is the member before it. Previous is zero
	// for a new member.
	Member, Previous Member
}

// View is the complete membership at one moment, with the changes that led to it.
type View struct {
	// Members are all known members, this node included, sorted by [Compare].
	Members []Member
	// Changes lead from the previous view to this one, in the order in which
	// this node saw them. The first view of a stream has none.
	Changes []Change
	// Skipped counts changes older than Changes that a slow reader missed. Members is complete nevertheless.
	Skipped int
}

// String returns the members and their status on one line, such as
// "alpha alive, bravo alive (unreachable), charlie failed".
func (v View) String() string {
	var b strings.Builder
	for i, m := range v.Members {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(m.Name + " " + m.Status.String())
		if m.Unreachable {
			b.WriteString(" (unreachable)")
		}
	}
	return b.String()
}

// Find returns the member called name.
func (v View) Find(name string) (Member, bool) {
	i := slices.IndexFunc(v.Members, func(m Member) bool { return m.Name == name })
	if i < 0 {
		return Member{}, false
	}
	return v.Members[i], true
}
