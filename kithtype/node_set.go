package kithtype

import (
	"encoding/json"
	"slices"
	"strings"
)

// NodeSet is a set of node names. Unlike a slice, it is immutable, and can be compared with ==.
// The zero value is empty. In JSON, it is a sorted array of strings.
type NodeSet struct {
	joined string // the sorted names, separated by nameSeparator
}

// nameSeparator occurs in no node's name.
const nameSeparator = "\x00"

// NewNodeSet returns the set of the names that are not empty.
func NewNodeSet(names ...string) NodeSet {
	names = slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool { return name == "" })
	return NodeSet{strings.Join(slices.Compact(names), nameSeparator)}
}

// Names returns the sorted names in a new slice, or nil if the set is empty.
func (s NodeSet) Names() []string {
	if s.joined == "" {
		return nil
	}
	return strings.Split(s.joined, nameSeparator)
}

// Contains reports whether name is in the set.
func (s NodeSet) Contains(name string) bool { return slices.Contains(s.Names(), name) }

// String returns the names, separated by commas.
func (s NodeSet) String() string { return strings.Join(s.Names(), ",") }

// MarshalJSON implements [json.Marshaler].
func (s NodeSet) MarshalJSON() ([]byte, error) { return json.Marshal(append([]string{}, s.Names()...)) }

// UnmarshalJSON implements [json.Unmarshaler].
func (s *NodeSet) UnmarshalJSON(data []byte) error {
	var names []string
	if err := json.Unmarshal(data, &names); err != nil {
		return err
	}

	*s = NewNodeSet(names...)
	return nil
}
