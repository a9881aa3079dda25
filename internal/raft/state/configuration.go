package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Reconfiguration is a change of Raft's configuration. It lists Raft IDs of members by their new role.
type Reconfiguration struct {
	// Expected is the index of the configuration to change. If the configuration has changed since
	// then, the Reconfiguration has no effect (S5).
	Expected uint64
	Voters   []uint64
	Learners []uint64
	Removed  []uint64 // they leave the cluster, and their IDs are retired
}

// Reconfigure applies the committed entry that follows Index and changes Raft's configuration. c is nil for the end
// of a joint change. If the change takes effect, Reconfigure calls apply, which returns the new configuration,
// without its index. Otherwise it returns the reason, which is the same on all nodes, and changes nothing but Index.
func (m *Machine) Reconfigure(index, term uint64, c *Reconfiguration, apply func() *statepb.Configuration) (refused, err error) {
	if err := m.advance(index, term); err != nil {
		return nil, err
	}
	if refused := m.checkReconfiguration(c); refused != nil {
		return refused, nil
	}
	next := apply()
	next.Index = index
	before := m.cluster.Configuration
	m.updateCluster(func(cluster *statepb.Cluster) {
		cluster.Configuration = next
		cluster.Members = slices.DeleteFunc(cluster.Members, func(member *statepb.Member) bool {
			id := member.RaftId
			gone := !hasRole(next, id) && (hasRole(before, id) || c != nil && slices.Contains(c.Removed, id))
			if gone {
				m.removeProposer(id)
			}
			return gone
		})
	})
	m.nextRevision()
	return nil, checkConfiguration(m.cluster)
}

// hasRole reports whether a member takes part in Raft. The outgoing voters of a joint change take
// part until the change ends.
func hasRole(c *statepb.Configuration, id uint64) bool {
	return slices.Contains(c.GetVoters(), id) || slices.Contains(c.GetLearners(), id) || slices.Contains(c.GetOutgoing(), id)
}

// checkReconfiguration returns an error for a change that must not reach raft, because raft would
// panic or apply a different change.
func (m *Machine) checkReconfiguration(c *Reconfiguration) error {
	now := m.cluster.Configuration
	joint := len(now.Outgoing) > 0
	switch {
	case c == nil && !joint:
		return errors.New("no joint change is in progress")
	case c == nil:
		return nil
	case c.Expected != now.Index && !mutation.Bug(mutation.StaleChange):
		return fmt.Errorf("it changes configuration %d, and the current one is %d", c.Expected, now.Index)
	case joint:
		return errors.New("another change is in progress")
	}
	changed := make(map[uint64]bool)
	for _, id := range slices.Concat(c.Voters, c.Learners, c.Removed) {
		if m.member(id) == nil || changed[id] {
			return fmt.Errorf("member %d does not exist, or has two roles", id)
		}
		changed[id] = true
	}
	remains := func(id uint64) bool { return !changed[id] }
	if len(c.Voters) == 0 && !slices.ContainsFunc(now.Voters, remains) {
		return errors.New("no voter would remain")
	}
	return nil
}

// checkConfiguration returns an error if the roles are inconsistent with the members.
func checkConfiguration(c *statepb.Cluster) error {
	conf := c.GetConfiguration()
	if len(conf.GetVoters()) == 0 {
		return errors.New("a configuration without voters")
	}
	for _, ids := range [][]uint64{conf.Voters, conf.Learners, conf.Outgoing, conf.NextLearners} {
		previous := uint64(0)
		for _, id := range ids {
			if id <= previous || FindMember(c, id) == nil {
				return fmt.Errorf("member %d in the configuration: duplicate, out of order or unknown", id)
			}
			previous = id
		}
	}
	return nil
}
