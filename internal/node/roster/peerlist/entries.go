package peerlist

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/listdiff"
	"github.com/kith-go/kith/peers"
)

const (
	// infoPrefix begins the names of the entries of metadata. Names of peers contain no slash.
	infoPrefix = "info/"
	// infoCount is the key of the number of peers in the metadata.
	infoCount = "num_replicas"
	// hashLen is the length of a hash, which has 72 bits.
	hashLen = 12
)

// entry is the unit that is counted: a peer, or one key of the metadata. The zero value means that
// a list does not have the entry.
type entry struct {
	peer  *peers.Peer // nil for metadata
	key   string
	value any

	// hash identifies the content. For a peer, it begins with a hash of the PID, address, ports and
	// zone (see placeOf). The cluster stores hashes, so a release must not compute them
	// differently.
	hash string
}

// entries maps names to entries. The entries share their peers with the list that they come from.
type entries map[string]entry

// entriesOf returns the entries of a list, which may be nil.
func entriesOf(list *peers.Peers) entries {
	all := make(entries)
	if list == nil {
		return all
	}

	for _, p := range list.Peers {
		all[p.Name] = peerEntry(p)
	}
	for key, value := range list.Info {
		e := entry{key: key, value: value, hash: hashOf(value)}
		if key == infoCount { // entries.list computes it
			e.hash = hashOf(nil)
		}
		all[infoPrefix+hashOf(key)] = e
	}
	return all
}

func peerEntry(p *peers.Peer) entry {
	return entry{peer: p, hash: hashOf(fmt.Sprint(p.PID, " ", p.Port, " ", p.ControlEndpoint(), " ", p.Zone)) + hashOf(p)}
}

func hashOf(value any) string {
	text, _ := json.Marshal(value) // it is part of a valid list
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:])[:hashLen]
}

// placeOf returns the part of an entry's hash that covers what nodes act on: the PID, the address,
// the ports and the zone. For metadata that is the whole hash.
func placeOf(hash string) string { return hash[:min(len(hash), hashLen)] }

func (e entry) place() string { return placeOf(e.hash) }

func isPeer(name string) bool { return !strings.HasPrefix(name, infoPrefix) }

// with returns a copy of all with these changes.
func (all entries) with(changes entries) entries {
	next := maps.Clone(all)
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_ string, e entry) bool { return e.hash == "" })
	return next
}

// hashes returns the hash of each entry.
func (all entries) hashes() map[string]string {
	hashes := make(map[string]string, len(all))
	for name, e := range all {
		hashes[name] = e.hash
	}
	return hashes
}

// list returns a new list with these entries, sorted by PID. It may be invalid.
func (all entries) list() *peers.Peers {
	list, info := new(peers.Peers), make(map[string]any)
	for _, e := range all {
		if e.peer != nil {
			list.Peers = append(list.Peers, e.peer)
		} else {
			info[e.key] = e.value
		}
	}
	list.Peers = list.Sorted()

	if _, ok := info[infoCount]; ok {
		info[infoCount] = float64(len(list.Peers))
	}
	if len(info) > 0 {
		list.Info = info
	}
	return list
}

// sameEndpoint reports whether a node that runs as q can be listed as p. Either may be nil.
func sameEndpoint(p, q *peers.Peer) bool {
	return p != nil && q != nil && p.Port == q.Port && renames(p, q)
}

// renames reports whether two entries, which may have different names, describe the same node.
func renames(p, q *peers.Peer) bool {
	return p.PID == q.PID && p.ControlEndpoint() == q.ControlEndpoint()
}

// collide reports whether two peers with different names conflict, so that one list cannot contain
// both.
func collide(p, q *peers.Peer) bool { return p.PID == q.PID || sharesAddress(p, q) }

// sharesAddress reports whether two peers with different names use the same port of one host.
func sharesAddress(p, q *peers.Peer) bool {
	return Occupant(&peers.Peers{Peers: []*peers.Peer{p}}, q) != nil
}

// differingPeers returns the sorted names of the peers that only one of two lists has, or that
// differ in PID, address, ports or zone.
func differingPeers(a, b *peers.Peers) (names []string) {
	inA, inB := ByName(a), ByName(b)
	for name, p := range inA {
		if q := inB[name]; !sameEndpoint(p, q) || p.Zone != q.Zone {
			names = append(names, name)
		}
	}
	for name := range inB {
		if inA[name] == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// fieldsOf returns the fields that differingPeers compares, for each named peer that list has.
func fieldsOf(list *peers.Peers, names []string) listdiff.Entries {
	all := make(listdiff.Entries)
	for _, name := range names {
		p, err := list.Get(name)
		if err != nil {
			continue
		}

		address, control := "ip_address", ""
		if p.IPAddr == "" {
			address = "address"
		}
		if p.Control() != (&peers.Peer{Port: p.Port}).Control() {
			control = fmt.Sprint(p.Control())
		}
		all[name] = []listdiff.Field{
			{Key: "pid", Value: fmt.Sprint(p.PID)},
			{Key: address, Value: p.Host()},
			{Key: "port", Value: fmt.Sprint(p.Port)},
			{Key: "control_port", Value: control},
			{Key: "zone", Value: p.Zone},
		}
	}
	return all
}

// Removed returns the peers that are in before but not in after. A renamed peer does not count as
// removed.
func Removed(before, after *peers.Peers) []*peers.Peer {
	diff := before.Diff(after)
	return slices.DeleteFunc(diff.Removed, func(p *peers.Peer) bool {
		return slices.ContainsFunc(diff.Added, func(q *peers.Peer) bool { return renames(p, q) })
	})
}
