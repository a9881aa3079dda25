package peerlist

import (
	"cmp"
	"slices"
	"time"

	"github.com/kith-go/kith/peers"
)

const (
	// A difference lasts once this many answers in a row have had it, over this time. The time is
	// longer than the interval of requests, so that it covers a wrong answer to each node.
	lastingAnswers = 3
	lastingTime    = 90 * time.Second

	// overdueTime is when a difference lasts on all other nodes too, if they get the same answers.
	overdueTime = 2 * lastingTime

	// downTime is lastingTime and the interval of requests, by which difference.ran may be early.
	downTime = lastingTime + time.Minute
)

// answer is a list that a server has sent or confirmed.
type answer struct {
	list *peers.Peers
	at   time.Time
}

// age says what is known about an entry of an answer.
type age int

const (
	// fresh is a value that the cluster is not known to have had, or the one that this node runs with.
	fresh age = iota
	// restored is a value that the cluster has had before, and to which the answers have returned.
	restored
	// unchanged is the value that the answers had before the cluster's entry changed.
	unchanged
)

// difference is an entry that the latest answers of a server have otherwise than the agreed list.
type difference struct {
	answers     int // in a row
	first, last time.Time

	// undoes means that the cluster has changed the entry, while the server has not.
	undoes bool
	// age says whether the answer may come from an outdated cache.
	age age
	// cosmetic means that only metadata or descriptions differ.
	cosmetic bool

	// extra means that the entry is a peer that the server has not listed since it was added. ran is
	// the time of the last answer after which gossip saw that peer alive.
	extra bool
	ran   time.Time
}

// due reports whether the server has said this often enough. News applies at once.
func (d difference) due() bool {
	switch {
	case d.undoes: // an operator, Retire or a newer answer to another node may be ahead
		return d.lasts()
	case d.cosmetic: // a time stamp is never the same twice
		return d.answers > 1
	}
	return true
}

func (d difference) lasts() bool {
	return d.answers >= lastingAnswers && d.last.Sub(d.first) >= lastingTime
}

func (d difference) overdue() bool { return d.last.Sub(d.first) >= overdueTime }

// longDown reports whether an extra peer has been down for longer than a restart takes.
func (d difference) longDown() bool {
	return d.lasts() && d.last.Sub(d.ran) >= downTime
}

// needsAnswers reports whether the server should be asked again soon.
func (d difference) needsAnswers(alive bool) bool {
	return !d.cosmetic && !(d.extra && d.lasts() && alive)
}

// differences are by the name of the entry.
type differences map[string]difference

// comparison is the result of comparing a server's answers with the agreed list. The zero value
// precedes the first answer.
type comparison struct {
	latest      answer
	differences differences
	// served are the peers of the latest answer, and the agreed peers of earlier ones, sorted.
	served []string
}

// past is what a node knows from before its answers.
type past struct {
	// answer is the last one of the node's previous run, nil if there is none.
	answer *peers.Peers
	// self is the entry with which the node has started, nil if its list had none.
	self *peers.Peer
	// agreed returns the former lists of the cluster.
	agreed func() map[uint64]*peers.Peers
}

// ageOf returns the age of an entry that has just changed in the answers, or is in the first one.
// want is nil if the answer lacks it.
func (p past) ageOf(name string, want *peers.Peer, first bool) age {
	if first && p.answer != nil && samePlace(ByName(p.answer)[name], want) {
		return unchanged
	}

	if want != nil { // most peers were absent once
		for _, list := range p.agreed() {
			if samePlace(ByName(list)[name], want) {
				return restored
			}
		}
	}
	return fresh
}

// next returns the comparison after a change of the agreed list or a new answer. An answer counts
// once, and not for differences that arise after it.
func (c comparison) next(agreed *peers.Peers, a answer, alive map[string]bool, p past) comparison {
	next := comparison{latest: a, differences: make(differences)}
	values, formerValues := entries(a.list), entries(c.latest.list)
	have, want, wanted := ByName(agreed), ByName(a.list), ByName(cmp.Or(c.latest.list, agreed))
	next.served = sortedSet(namesOf(a.list), filter(c.served, func(name string) bool { return have[name] != nil }))

	for _, name := range differing(entries(agreed), values) {
		cosmetic := samePlace(have[name], want[name])
		repeated := c.latest.list != nil && samePlace(wanted[name], want[name]) && (!cosmetic || formerValues[name] == values[name])

		d, known := c.differences[name]
		switch {
		case !repeated:
			d = difference{answers: 1, first: a.at, last: a.at, cosmetic: cosmetic}
			if !cosmetic {
				d.age = p.ageOf(name, want[name], c.latest.list == nil)
			}
		case !known || d.cosmetic != cosmetic: // the answer may be a minute older than the change
			d = difference{undoes: true, age: unchanged, cosmetic: cosmetic}
		case a.at.After(c.latest.at):
			d.answers, d.first, d.last = d.answers+1, cmp.Or(d.first, a.at), a.at
		}

		if cosmetic || p.self != nil && name == p.self.Name && samePlace(p.self, want[name]) {
			d.age = fresh
		}
		d.extra = have[name] != nil && !slices.Contains(next.served, name)
		if alive[name] {
			d.ran = a.at
		}
		next.differences[name] = d
	}
	return next
}

// samePlace reports whether two entries are equal in all that nodes act on, or are both nil.
func samePlace(p, q *peers.Peer) bool {
	if p == nil || q == nil {
		return p == q
	}
	return p.PID == q.PID && p.Port == q.Port && p.ControlEndpoint() == q.ControlEndpoint() && p.Zone == q.Zone
}
