package peerlist

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kith-go/kith/peers"
)

// Conflict is an edit of the peers list that was not applied, because the same entry was changed elsewhere. The
// fields are JSON, "" for no entry.
type Conflict struct {
	Entry          string // the name of the peer, "info/" and a key, or wholeList
	Before, Edited string // in this node's file
	Agreed         string // in the list of the cluster
	// Undone means that the cluster has had the edit, or may have, and has Before again.
	Undone bool
	// Blocked is Waiting.Blocked. Then the other fields are empty.
	Blocked string
}

// wholeList is the entry of a conflict between all edits and the agreed list: together they are invalid or foreign, for the reason in Edited.
const wholeList = ""

// String describes the conflict and the remedy.
func (c Conflict) String() string {
	if c.Blocked != "" {
		return c.Blocked
	}
	if c.Entry == wholeList {
		return "the edits made here do not apply until they are corrected, because " + c.Edited
	}
	or := func(s string) string {
		if s == "" {
			return "no entry"
		}
		return s
	}
	if c.Undone {
		return fmt.Sprintf("%s was changed here from %s to %s, and the cluster may have had that edit and been changed back since: "+
			"change the file back, and repeat the edit if you want it", c.Entry, or(c.Before), or(c.Edited))
	}
	return fmt.Sprintf("%s was changed here from %s to %s, and the cluster has %s: change the file again, to one of the last two",
		c.Entry, or(c.Before), or(c.Edited), or(c.Agreed))
}

// merge applies the edits that lead from base to edited to the agreed list (S18). An edit applies if the agreed entry still is the
// one in base, apart from a placeholder, or the edited one already. It returns a new list, sorted by PID, and the edits that do not apply.
func merge(base, edited, agreed *peers.Peers) (*peers.Peers, []Conflict) {
	before, mine, now := entries(base), entries(edited), entries(agreed)
	var conflicts []Conflict
	for _, name := range allNames(before, mine) {
		switch {
		case before[name] == mine[name] || now[name] == mine[name]:
		case now[name] != before[name] && !informational(name) && !hasOnlyVacated(base, agreed, name):
			conflicts = append(conflicts, Conflict{Entry: name, Before: before[name], Edited: mine[name], Agreed: now[name]})
		case mine[name] == "":
			delete(now, name)
		default:
			now[name] = mine[name]
		}
	}
	return withCount(fromEntries(now)), conflicts
}

// withCount returns the list with the right number of peers in its metadata, if it has one.
func withCount(list *peers.Peers) *peers.Peers {
	if _, ok := list.Info[infoCount]; ok {
		list = shallowCopy(list)
		list.Info[infoCount] = float64(len(list.Peers))
	}
	return list
}

// allNames returns the names of the entries that either list has, sorted.
func allNames(a, b map[string]string) []string {
	names := maps.Clone(a)
	maps.Copy(names, b)
	return slices.Sorted(maps.Keys(names))
}

// Keys of the metadata.
const (
	infoCount   = "num_replicas"
	infoCluster = "cluster"
)

// informational reports whether an entry is metadata that nodes do not act on. The last edit of it
// wins, because each machine's file may have a time stamp of its own.
func informational(name string) bool {
	return strings.HasPrefix(name, infoPrefix) && name != infoPrefix+infoCluster
}

// infoPrefix marks entries of Info; names of peers contain no slash.
const infoPrefix = "info/"

// entries returns the peers by name, and the metadata by key, in JSON.
func entries(list *peers.Peers) map[string]string {
	all := make(map[string]string)
	if list == nil {
		return all
	}
	encode := func(v any) string {
		text, _ := json.Marshal(v) // came from JSON
		return string(text)
	}
	for _, p := range list.Peers {
		all[p.Name] = encode(p)
	}
	for key, value := range list.Info {
		all[infoPrefix+key] = encode(value)
	}
	return all
}

func fromEntries(all map[string]string) *peers.Peers {
	list := &peers.Peers{}
	for name, text := range all {
		if key, ok := strings.CutPrefix(name, infoPrefix); ok {
			var value any
			if json.Unmarshal([]byte(text), &value) == nil {
				if list.Info == nil {
					list.Info = make(map[string]any)
				}
				list.Info[key] = value
			}
			continue
		}
		p := new(peers.Peer)
		if json.Unmarshal([]byte(text), p) == nil {
			list.Peers = append(list.Peers, p)
		}
	}
	list.Peers = list.Sorted()
	return list
}
