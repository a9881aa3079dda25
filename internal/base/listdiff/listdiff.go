// Package listdiff says how one machine's peers list differs from the others. Nodes that cannot form a
// cluster and members of a running one use the same sentence.
package listdiff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
)

// Remedy is what makes the lists of all machines equal.
const Remedy = "copy the same file to all machines, which needs no restart"

// maxFields is how many differing fields a description names.
const maxFields = 3

// Entries are the fields of each peer in a list, by the peer's name. All peers have the same number of
// fields, in the same order.
type Entries map[string][]Field

// Field is a part of a peer's entry, as the peers file has it. Value is "" if the field is not set.
type Field struct{ Key, Value string }

// Describe returns how the list odd differs from usual, such as "lacks bravo". It returns "" if they are equal.
func Describe(odd, usual Entries) string {
	var lacking, extra, fields []string
	for _, name := range slices.Sorted(maps.Keys(usual)) {
		if _, ok := odd[name]; !ok {
			lacking = append(lacking, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(odd)) {
		others, ok := usual[name]
		if !ok {
			extra = append(extra, name)
		}
		for i, other := range others {
			if f := odd[name][i]; f.Value != other.Value {
				fields = append(fields, fmt.Sprintf("has %s %s instead of %s for %s", f.Key, f.text(), other.text(), name))
			}
		}
	}

	var clauses []string
	if len(lacking) > 0 {
		clauses = append(clauses, "lacks "+phrase.Some(lacking))
	}
	if len(extra) > 0 {
		clauses = append(clauses, "also lists "+phrase.Some(extra))
	}
	if more := len(fields) - maxFields; more > 0 {
		fields = append(fields[:maxFields], "differs in "+phrase.Count(more, "more field"))
	}
	return phrase.List(append(clauses, fields...))
}

func (f Field) text() string { return cmp.Or(f.Value, "none") }

// Odd is a list that differs from the usual one.
type Odd struct {
	Node       string // that has the list
	Difference string // from [Describe]
	// Others are the nodes that have the usual list. There are none if that is the cluster's list.
	Others []string
}

// String returns a sentence, such as "charlie's peers list lacks bravo, unlike the cluster's list".
func (o Odd) String() string { return o.Node + "'s peers list " + o.Predicate() }

// Predicate returns the sentence without its subject.
func (o Odd) Predicate() string {
	switch len(o.Others) {
	case 0:
		return o.Difference + ", unlike the cluster's list"
	case 1:
		return o.Difference + ", unlike the list of " + o.Others[0]
	}
	return o.Difference + ", unlike the lists of " + phrase.Some(o.Others)
}
