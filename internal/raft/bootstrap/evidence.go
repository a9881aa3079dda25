package bootstrap

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

// Source is how this node has learned of another one. Lower values carry more weight.
type Source int

const (
	// Listed nodes answer at an address in this node's peers list.
	Listed Source = iota
	// Named nodes answer at an address to join.
	Named
	// Known nodes are in gossip, or in the agreed list of an earlier run.
	Known
	// Caller nodes have dialled this one.
	Caller
)

// Contact is a node that may know a cluster.
type Contact struct {
	Name, Addr string
	Source     Source
}

// EventKind is the kind of an [Event].
type EventKind int

const (
	// Greeted means that a node that has run before lists this one, and is about to start.
	Greeted EventKind = iota
	// MemberProbed means that a member has dialled this node by its name, not for Raft.
	MemberProbed
	// MemberDialed means that a member has dialled this node for Raft.
	MemberDialed
	// ObserverDialed means that an observer that follows a cluster has dialled this node.
	ObserverDialed

	answered // a contact has answered a hello
	silent   // a contact has not answered
)

// Event is one piece of evidence about whether this node's cluster exists.
type Event struct {
	Kind EventKind
	// Contact is the other node. Its Source is ignored for dials.
	Contact
	// ClusterID is the caller's cluster ID.
	ClusterID string

	at     time.Time
	report report // answered
	err    error  // silent
}

// binds reports whether a dial alone proves a cluster with data. A probe may come from a cluster in
// memory.
func (e Event) binds() bool { return e.Kind == MemberDialed || e.Kind == ObserverDialed }

const (
	// dialLifetime is how long a dial shows that a cluster expects this node. Clusters dial a missing
	// peer once per second.
	dialLifetime = 5 * time.Second
	// maxMemberDials and maxObserverDials bound the callers that are remembered.
	maxMemberDials   = 16
	maxObserverDials = 3
)

// evidence is the information from events that is kept between rounds.
type evidence struct {
	late        *late.Meter
	listen      time.Duration // Config.Listen
	listenUntil time.Time
	dials       []Event          // the latest of each caller, the oldest first
	doubts      map[string]doubt // by cluster ID; see finding.doubts
}

func (e evidence) clone() evidence {
	e.dials, e.doubts = slices.Clone(e.dials), maps.Clone(e.doubts)
	return e
}

// add records a greeting or a dial, and reports whether it adds new information.
func (e *evidence) add(event Event) (news bool) {
	if event.Kind == Greeted {
		if e.listening(event.at) {
			e.listenUntil = event.at.Add(2 * e.listen)
		}
		return false
	}

	event.Source, news = Caller, true
	i := slices.IndexFunc(e.dials, func(d Event) bool { return d.ClusterID == event.ClusterID && d.Name == event.Name })
	if i >= 0 {
		before := e.dials[i]
		event.Kind = max(event.Kind, before.Kind)
		news = before.Addr != event.Addr || before.Kind != event.Kind
		e.dials = slices.Delete(e.dials, i, i+1)
	}
	e.dials = append(e.dials, event)

	// A fleet of observers must neither displace the members nor start a round with each dial.
	observer, limit := event.Kind == ObserverDialed, maxMemberDials
	if observer {
		limit = maxObserverDials
	}
	alike := func(d Event) bool { return (d.Kind == ObserverDialed) == observer }
	if count(e.dials, alike) > limit {
		oldest := slices.IndexFunc(e.dials, alike)
		news = news && (!observer || e.dials[oldest].ClusterID != event.ClusterID)
		e.dials = slices.Delete(e.dials, oldest, oldest+1)
	}
	return news
}

func count[T any](all []T, match func(T) bool) (n int) {
	for _, each := range all {
		if match(each) {
			n++
		}
	}
	return n
}

// listening reports whether the dial of a member may still be on its way (S1).
func (e evidence) listening(now time.Time) bool {
	return e.listen > 0 && now.Sub(e.listenUntil) < e.late.Allow(0, late.Handshake)
}

// expected reports whether a cluster has just dialled this node, unless a round has found that the
// dials are meant for another node.
func (e evidence) expected(now time.Time) bool {
	return slices.ContainsFunc(e.dials, func(d Event) bool {
		return e.isRecent(d, now) && !e.doubts[d.ClusterID].foreign
	})
}

// add records an event in a round.
func (r *round) add(event Event) {
	switch {
	case event.Kind != answered && event.Kind != silent:
		r.evidence.add(event)
	case event.Source != Listed:
		r.contacts = append(r.contacts, event)
	case event.Kind == answered:
		r.reports[event.Name] = event.report
		delete(r.errs, event.Name)
	default:
		r.errs[event.Name] = event.err
	}
}

// answers returns the answers of listed peers and of contacts, by source and name.
func (r round) answers() []Event {
	all := slices.DeleteFunc(slices.Clone(r.contacts), func(e Event) bool { return e.Kind != answered })
	for name, rep := range r.reports {
		all = append(all, Event{Kind: answered, Contact: r.listed(name), report: rep})
	}

	slices.SortFunc(all, func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Addr, b.Addr))
	})
	return all
}

// listed returns the contact of a listed peer.
func (r round) listed(name string) Contact { return Contact{Name: name, Addr: r.view.address(name)} }

// Hear records a greeting or a dial. It does not block.
func (b *Bootstrapper) Hear(event Event) {
	event.at = time.Now()

	b.mu.Lock()
	news := b.evidence.add(event)
	b.mu.Unlock()

	if news {
		b.wake()
	}
}

// Listening reports whether this node still listens for members; see Config.Listen. It does not
// block.
func (b *Bootstrapper) Listening() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.evidence.listening(time.Now())
}

// isRecent reports whether a dial is within its dialLifetime.
func (e evidence) isRecent(dial Event, now time.Time) bool {
	return now.Sub(dial.at) < e.late.Allow(dialLifetime, late.Handshake)
}
