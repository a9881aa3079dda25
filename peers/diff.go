package peers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Diff is the difference between two lists of peers, by name: a peer that was renamed counts as one
// removal and one addition. Each slice is sorted by PID, then by name, and belongs to the owner of
// the Diff. The zero Diff is no difference.
type Diff struct {
	// Added are the peers that only the new list has, and Removed the peers that only the old list
	// has.
	Added   []*Peer `json:"added,omitempty"`
	Removed []*Peer `json:"removed,omitempty"`
	Changed []Edit  `json:"changed,omitempty"` // sorted by the new PID
}

// Edit is the change of one peer.
type Edit struct {
	// Name is the peer's name.
	Name   string   `json:"name"`
	Fields []string `json:"fields"` // the changed JSON keys, in the order of [Peer], then zone and unknown keys by name
	// Old is the entry before the change, and New the entry after it.
	Old *Peer `json:"old"`
	New *Peer `json:"new"`
}

// Diff returns the changes from p to next. The peers in the result are copies. Either list may be
// nil, which means the empty list. If several peers have the same name, only the first counts. Diff
// ignores Info, the other top-level keys and the order of the list.
func (p *Peers) Diff(next *Peers) Diff {
	var d Diff
	before, after := p.byName(), next.byName()
	for name, peer := range before {
		if after[name] == nil {
			d.Removed = append(d.Removed, peer.Clone())
		}
	}
	for name, peer := range after {
		old := before[name]
		if old == nil {
			d.Added = append(d.Added, peer.Clone())
		} else if fields := changedFields(old, peer); len(fields) > 0 {
			d.Changed = append(d.Changed, Edit{Name: name, Fields: fields, Old: old.Clone(), New: peer.Clone()})
		}
	}
	slices.SortFunc(d.Added, byPID)
	slices.SortFunc(d.Removed, byPID)
	slices.SortFunc(d.Changed, func(a, b Edit) int { return byPID(a.New, b.New) })
	return d
}

func (p *Peers) byName() map[string]*Peer {
	named := make(map[string]*Peer, len(p.entries()))
	for _, peer := range p.entries() {
		if peer != nil && named[peer.Name] == nil {
			named[peer.Name] = peer
		}
	}
	return named
}

// changedFields returns the JSON keys in which two peers differ.
func changedFields(a, b *Peer) []string {
	var fields []string
	for _, key := range peerKeys {
		if !sameField(a, b, key) {
			fields = append(fields, key)
		}
	}
	return append(fields, changedMembers(a.members(), b.members())...)
}

// sameField reports whether two peers have the same value for one of peerKeys.
func sameField(a, b *Peer, key string) bool {
	if key == "aws_instance" {
		return maps.Equal(a.AWSInstance, b.AWSInstance)
	}
	return reflect.ValueOf(a.field(key)).Elem().Equal(reflect.ValueOf(b.field(key)).Elem())
}

func changedMembers(a, b []member) []string {
	before, after := byKey(a), byKey(b)
	maps.DeleteFunc(before, func(key, value string) bool {
		same := after[key] == value
		if same {
			delete(after, key)
		}
		return same
	})
	maps.Copy(before, after)
	return slices.Sorted(maps.Keys(before))
}

// byKey returns the values by key, without insignificant white space.
func byKey(members []member) map[string]string {
	values := make(map[string]string, len(members))
	for _, m := range members {
		var b bytes.Buffer
		_ = json.Compact(&b, m.value) // cannot fail: the value was read as JSON
		values[m.key] = b.String()
	}
	return values
}

// Empty reports whether there is no difference.
func (d Diff) Empty() bool { return len(d.Added)+len(d.Removed)+len(d.Changed) == 0 }

// String returns the difference for people, one peer a line: + added, - removed, ~ changed with the
// old and the new values. The result is empty if there is no difference.
func (d Diff) String() string {
	var lines []string
	for _, p := range d.Added {
		lines = append(lines, fmt.Sprintf("+ %s (pid %d) %s", p.Name, p.PID, p.Endpoint(false)))
	}
	for _, p := range d.Removed {
		lines = append(lines, fmt.Sprintf("- %s (pid %d) %s", p.Name, p.PID, p.Endpoint(false)))
	}
	for _, e := range d.Changed {
		var values []string
		for _, key := range e.Fields {
			values = append(values, fmt.Sprintf("%s %s → %s", key, e.Old.show(key), e.New.show(key)))
		}
		lines = append(lines, fmt.Sprintf("~ %s (pid %d) %s", e.Name, e.New.PID, strings.Join(values, ", ")))
	}
	return strings.Join(lines, "\n")
}

// show returns the value of a JSON key, "-" if the peer has none.
func (p *Peer) show(key string) string {
	var value any = json.RawMessage("null")
	members := p.members()
	if field := p.field(key); field != nil {
		value = field
	} else if i := slices.IndexFunc(members, func(m member) bool { return m.key == key }); i >= 0 {
		value = members[i].value
	}
	text, err := marshal(value)
	if err != nil || string(text) == `""` || string(text) == "null" {
		return "-"
	}
	return strings.Trim(string(text), `"`)
}
