package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Peer is an entry of the peers list.
type Peer struct {
	PID  uint32 `json:"pid"`
	Name string `json:"name"`
}

// String returns the name and the PID.
func (p Peer) String() string { return fmt.Sprintf("%s (pid %d)", p.Name, p.PID) }

// plan describes the cluster that follows from a node's peers list and override. Nodes form a
// cluster only if their plans are the same. A plan is never changed.
type plan struct {
	Peers    []Peer   `json:"peers"`              // by PID
	Override []string `json:"override,omitempty"` // sorted; see Config.Override
}

func newPlan(list []Peer, override []string) plan {
	byPID := func(a, b Peer) int { return cmp.Or(cmp.Compare(a.PID, b.PID), cmp.Compare(a.Name, b.Name)) }
	return plan{slices.SortedFunc(slices.Values(list), byPID), slices.Compact(slices.Sorted(slices.Values(override)))}
}

func (p plan) same(q plan) bool {
	return slices.Equal(p.Peers, q.Peers) && slices.Equal(p.Override, q.Override)
}

// maxVoters limits the voters: more of them cost more messages per write and add little safety.
const maxVoters = 5

// voters returns the peers with the lowest PIDs. Their number is the largest possible odd number up
// to five (S6).
func (p plan) voters() []Peer {
	n := min(len(p.Peers), maxVoters)
	if n > 0 && n%2 == 0 {
		n--
	}
	return p.Peers[:n:n]
}

// soleVoter returns the name of the only voter, and false if there are several.
func (p plan) soleVoter() (string, bool) {
	if voters := p.voters(); len(voters) == 1 {
		return voters[0].Name, true
	}
	return "", false
}

func (p plan) learners() []Peer { return p.Peers[len(p.voters()):] }

// required returns the voters that must be present, by PID.
func (p plan) required() []Peer {
	if len(p.Override) == 0 {
		return p.voters()
	}
	return slices.DeleteFunc(slices.Clone(p.voters()), func(v Peer) bool { return !slices.Contains(p.Override, v.Name) })
}

// coordinator returns the voter that creates the record, the zero Peer if the plan is invalid.
func (p plan) coordinator() Peer {
	if required := p.required(); len(required) > 0 {
		return required[0]
	}
	return Peer{}
}

// requires reports whether the named peer must be present.
func (p plan) requires(name string) bool {
	return slices.ContainsFunc(p.required(), func(v Peer) bool { return v.Name == name })
}

// peer returns the peer with this name, and false if the list has none.
func (p plan) peer(name string) (Peer, bool) {
	i := slices.IndexFunc(p.Peers, func(q Peer) bool { return q.Name == name })
	if i < 0 {
		return Peer{}, false
	}
	return p.Peers[i], true
}

func (p plan) lists(name string) bool {
	_, ok := p.peer(name)
	return ok
}

// check returns what is wrong with the plan of the named node.
func (p plan) check(self string) error {
	if !p.lists(self) {
		return errors.New("bootstrap: this node is not in the peers list")
	}
	names := make(map[string]bool)
	for _, q := range p.Peers {
		if names[q.Name] {
			return fmt.Errorf("bootstrap: the peers list has %s twice", q.Name)
		}
		names[q.Name] = true
	}
	if n := len(p.Override); n > 0 && (n != len(p.required()) || n <= len(p.voters())/2) {
		return fmt.Errorf("bootstrap: the override must name a majority of the voters and no other peer; the voters are %s", join(p.voters()))
	}
	return nil
}

// overrideText describes the override in error messages.
func (p plan) overrideText() string { return cmp.Or(strings.Join(p.Override, ", "), "no names") }

// join lists the first few items.
func join[T fmt.Stringer](items []T) string {
	const most = 6
	var words []string
	for i, item := range items {
		if i == most {
			return fmt.Sprintf("%s and %d more", strings.Join(words, ", "), len(items)-most)
		}
		words = append(words, item.String())
	}
	return strings.Join(words, ", ")
}
