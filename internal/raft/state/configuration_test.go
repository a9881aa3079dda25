package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// reconfigure applies a configuration change as consensus does, with raft's rules for joint changes. No words end one.
func (f *feed) reconfigure(out *strings.Builder, words []string) {
	var c *Reconfiguration
	if len(words) > 0 {
		c = &Reconfiguration{Expected: f.number(words[0])}
		for _, w := range words[1:] {
			role, id, _ := strings.Cut(w, "=")
			list := map[string]*[]uint64{"voter": &c.Voters, "learner": &c.Learners, "remove": &c.Removed}[role]
			*list = append(*list, f.number(id))
		}
	}
	refused, err := f.m.Reconfigure(f.m.Index()+1, f.term, c, func() *statepb.Configuration {
		return nextConfiguration(f.m.Cluster().Configuration, c)
	})
	if err != nil {
		f.t.Fatal(err)
	}
	if refused != nil {
		fmt.Fprintf(out, "no effect: %v\n", refused)
		return
	}
	f.printMembers(out)
}

func nextConfiguration(now *statepb.Configuration, c *Reconfiguration) *statepb.Configuration {
	if c == nil {
		return &statepb.Configuration{Voters: now.Voters, Learners: sorted(now.Learners, now.NextLearners)}
	}
	changed := slices.Concat(c.Voters, c.Learners, c.Removed)
	without := func(ids []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return slices.Contains(changed, id) })
	}
	next := &statepb.Configuration{Voters: sorted(without(now.Voters), c.Voters)}
	if len(changed) == 1 {
		next.Learners = sorted(without(now.Learners), c.Learners)
		return next
	}
	next.Outgoing = now.Voters
	next.Learners = without(now.Learners)
	for _, id := range c.Learners {
		if slices.Contains(now.Voters, id) {
			next.NextLearners = sorted(next.NextLearners, []uint64{id})
		} else {
			next.Learners = sorted(next.Learners, []uint64{id})
		}
	}
	return next
}

func sorted(lists ...[]uint64) []uint64 { return slices.Sorted(slices.Values(slices.Concat(lists...))) }

func (f *feed) printMembers(out *strings.Builder) {
	c := f.m.Cluster()
	for _, m := range c.Members {
		fmt.Fprintf(out, "%d %s %s", m.RaftId, m.Name, m.Directory)
		for _, role := range []struct {
			name string
			ids  []uint64
		}{
			{"voter", c.Configuration.Voters}, {"learner", c.Configuration.Learners},
			{"outgoing voter", c.Configuration.Outgoing}, {"next learner", c.Configuration.NextLearners},
		} {
			if slices.Contains(role.ids, m.RaftId) {
				fmt.Fprintf(out, ", %s", role.name)
			}
		}
		out.WriteByte('\n')
	}
	fmt.Fprintf(out, "configuration %d, next member %d\n", c.Configuration.Index, c.NextMember)
}
