package check

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/outcome"
)

// Kind is what an Op does.
type Kind uint8

// The kinds of operations.
const (
	Get          Kind = iota // reads Key
	List                     // reads the keys with the prefix Key, in order
	Set                      // writes Value to Key
	Delete                   // deletes Key
	DeletePrefix             // deletes the keys with the prefix Key
	All                      // reads the keys with the prefix Key, not at one moment
	Txn                      // does Then if If holds, otherwise Else, atomically
)

// String returns the name of the kind, as in "delete-prefix".
func (k Kind) String() string {
	return [...]string{"get", "list", "set", "delete", "delete-prefix", "all", "txn"}[k]
}

// Op is what a client requests.
type Op struct {
	Kind Kind
	Key  string
	// Value must be written to Key only once in a history: the checkers tell writes apart
	// by their values.
	Value string
	// If must hold for a Set, Delete or DeletePrefix to be done, and selects the branch
	// of a Txn.
	If []Condition
	// Then holds Get, Set and Delete, Else only Get. None of them has conditions.
	Then, Else []Op
}

// Condition requires that Key is at Revision; 0: that it does not exist.
type Condition struct {
	Key      string
	Revision uint64
}

// Entry is one version of a key.
type Entry struct {
	Key, Value string
	Revision   uint64
}

// Result is the answer to an Op. The zero value means that it was not done.
type Result struct {
	Outcome outcome.Outcome
	// Revision is that of the version found by a Get, that of the change made by a write or
	// a Txn, and that of the store for a List and for an operation that changed nothing.
	Revision uint64
	// Conflict means that If did not hold. Except for a Txn, Found and Revision then
	// describe the key of the first condition.
	Conflict bool
	// Found means that the key of a Get or Delete existed.
	Found bool
	// Value is what a Get found.
	Value string
	// Count is the number of keys that a DeletePrefix deleted.
	Count int
	// NotHeld means that the operation was refused because it depended on a lock or group
	// slot that is not held.
	NotHeld bool
	// Entries is what a List or All found, in order.
	Entries []Entry
	// Ops holds the results of the branch that a Txn took.
	Ops []Result
	// Err is why the operation was not done, or may not have been.
	Err error
}

// writes reports whether the operation can change anything.
func (o Op) writes() bool {
	switch o.Kind {
	case Get, List, All:
		return false
	case Txn:
		return slices.ContainsFunc(o.Then, Op.writes)
	}
	return true
}

// changes reports whether the operation can write value to key or, if deleted, delete the key.
func (o Op) changes(key, value string, deleted bool) bool {
	switch o.Kind {
	case Set:
		return !deleted && o.Key == key && o.Value == value
	case Delete:
		return deleted && o.Key == key
	case DeletePrefix:
		return deleted && strings.HasPrefix(key, o.Key)
	}
	return slices.ContainsFunc(o.Then, func(sub Op) bool { return sub.changes(key, value, deleted) })
}

// String returns the operation on one line, as in `set "a"="1" if "a"@7`.
func (o Op) String() string {
	s := o.Kind.String()
	if o.Kind != Txn {
		s += fmt.Sprintf(" %q", o.Key)
	}
	if o.Kind == Set {
		s += fmt.Sprintf("=%q", o.Value)
	}
	for _, c := range o.If {
		s += fmt.Sprintf(" if %q@%d", c.Key, c.Revision)
	}
	if o.Kind == Txn {
		s += fmt.Sprintf(" then %v else %v", o.Then, o.Else)
	}
	return s
}

// String returns the version as in `"a"="1"@7`.
func (e Entry) String() string { return fmt.Sprintf("%q=%q@%d", e.Key, e.Value, e.Revision) }

// String returns the result on one line, without the fields that are zero.
func (r Result) String() string {
	if r.Outcome != outcome.Done {
		return fmt.Sprintf("%v: %v", r.Outcome, r.Err)
	}
	s := fmt.Sprintf("ok @%d", r.Revision)
	if r.Conflict {
		s += " conflict"
	}
	if r.Found {
		s += fmt.Sprintf(" found %q", r.Value)
	}
	if r.Count != 0 {
		s += fmt.Sprintf(" count %d", r.Count)
	}
	if len(r.Entries) > 0 {
		s += fmt.Sprintf(" %v", r.Entries)
	}
	if len(r.Ops) > 0 {
		s += fmt.Sprintf(" %v", r.Ops)
	}
	return s
}
