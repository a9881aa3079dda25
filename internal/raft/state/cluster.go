package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Bootstrap returns the first state of a cluster, as of the snapshot at index and term that
// its voters agreed on (S1). It copies c.
func Bootstrap(c *statepb.Cluster, index, term uint64) (*Machine, error) {
	if c.GetId() == "" {
		return nil, errors.New("state: a cluster without an ID")
	}
	c = proto.CloneOf(c)
	slices.SortFunc(c.Members, func(a, b *statepb.Member) int { return cmp.Compare(a.GetRaftId(), b.GetRaftId()) })
	m := New()
	m.index, m.term = index, term
	if err := m.setCluster(c); err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	return m, nil
}

func (m *Machine) setCluster(c *statepb.Cluster) error {
	if c.Feature > Feature {
		return fmt.Errorf("feature level %d: this release knows %d", c.Feature, Feature)
	}
	if size := c.SizeVT(); size > maxPart/2 {
		return fmt.Errorf("cluster settings of %d bytes: at most %d", size, maxPart/2)
	}
	limits, err := withDefaults(c.Limits)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkMembers(c), checkConfiguration(c), checkPeers(c.Peers)); err != nil {
		return err
	}
	m.cluster, m.limits = c, limits
	return nil
}

func checkMembers(c *statepb.Cluster) error {
	if len(c.Members) > maxMembers {
		return fmt.Errorf("%d members: at most %d", len(c.Members), maxMembers)
	}
	previous := uint64(0)
	for _, member := range c.Members {
		if member.RaftId <= previous || member.RaftId >= c.NextMember {
			return fmt.Errorf("member %d: zero, duplicate, out of order or not below %d", member.RaftId, c.NextMember)
		}
		if err := nameError(member.Name); err != nil {
			return fmt.Errorf("member %d: %w", member.RaftId, err)
		}
		previous = member.RaftId
	}
	return nil
}

func checkPeers(peers []*statepb.Peer) error {
	names := make(map[string]bool, len(peers))
	for _, p := range peers {
		if err := nameError(p.Name); err != nil {
			return fmt.Errorf("peer %q: %w", p.Name, err)
		}
		if names[p.Name] {
			return fmt.Errorf("peer %q is in the list twice", p.Name)
		}
		names[p.Name] = true
	}
	return nil
}

// FindMember returns the member with the Raft ID, nil if there is none.
func FindMember(c *statepb.Cluster, raftID uint64) *statepb.Member {
	i, ok := slices.BinarySearchFunc(c.GetMembers(), raftID, func(m *statepb.Member, id uint64) int {
		return cmp.Compare(m.RaftId, id)
	})
	if !ok {
		return nil
	}
	return c.Members[i]
}

func (m *Machine) member(raftID uint64) *statepb.Member { return FindMember(m.cluster, raftID) }

// KnowsNode reports whether a peer, a member or an observer has this name.
func (m *Machine) KnowsNode(name string) bool {
	return hasName(m.cluster.Peers, name) || hasName(m.cluster.Members, name) || hasName(m.observers, name)
}

func hasName[T interface{ GetName() string }](list []T, name string) bool {
	return slices.ContainsFunc(list, func(t T) bool { return t.GetName() == name })
}

// SessionOwner returns the name of the node that owns a session, or that opened it for a remote
// client. client is the client's ID, or "" for a node's own session. Both results are "" if the
// session has ended. node is also "" if the node is no longer a member.
func (m *Machine) SessionOwner(session uint64) (node, client string) {
	s, ok := m.Session(session)
	if !ok {
		return "", ""
	}
	return m.NodeName(s.Member), s.Client
}

// admit makes a listed node a member. If a member with the same name and state directory exists,
// admit returns that member (S3).
func (m *Machine) admit(a *statepb.Admit) *statepb.Result {
	if refused := cmp.Or(m.checkName("name", a.Name), m.checkName("directory", a.Directory)); refused != nil {
		return refused
	}
	for _, member := range m.cluster.Members {
		if member.Directory == a.Directory && member.Name == a.Name {
			return &statepb.Result{Revision: m.revision, Member: member.RaftId}
		}
	}
	if !hasName(m.cluster.Peers, a.Name) {
		return m.refuse(statepb.Result_NOT_LISTED, "the cluster's peers list does not have %s", a.Name)
	}
	if len(m.cluster.Members) >= maxMembers {
		return m.refuse(statepb.Result_TOO_LARGE, "the cluster has %d members", maxMembers)
	}
	id := m.cluster.NextMember
	if mutation.Bug(mutation.ReuseID) {
		id = m.cluster.Members[len(m.cluster.Members)-1].RaftId + 1
	}
	result := m.changeCluster(func(c *statepb.Cluster) {
		c.Members = append(c.Members, &statepb.Member{RaftId: id, Name: a.Name, Pid: a.Pid, Directory: a.Directory})
		c.NextMember++
	})
	result.Member = id
	return result
}

// setPeers replaces the agreed peers list (S18).
func (m *Machine) setPeers(s *statepb.SetPeers) *statepb.Result {
	if now := m.cluster.PeersRevision; now != s.PeersRevision {
		result := m.refuse(statepb.Result_CONDITION_FAILED, "the peers list has changed since revision %d", s.PeersRevision)
		result.Actual = now
		return result
	}
	if err := checkPeers(s.Peers); err != nil {
		return m.refuse(statepb.Result_INVALID, "%v", err)
	}
	if len(s.Peers) == 0 {
		return m.refuse(statepb.Result_INVALID, "an empty peers list")
	}
	if size := s.SizeVT(); size > maxPart/4 {
		return m.refuse(statepb.Result_TOO_LARGE, "a peers list of %d bytes: at most %d", size, maxPart/4)
	}
	m.updateCluster(func(c *statepb.Cluster) {
		c.Peers, c.Info, c.PeersRevision = s.Peers, s.Info, s.PeersRevision+1
	})
	return m.ok() // no new revision: revisions are for keys, locks and groups
}

// updateCluster replaces the cluster by a modified copy.
func (m *Machine) updateCluster(modify func(*statepb.Cluster)) {
	c := proto.CloneOf(m.cluster)
	modify(c)
	m.cluster = c
}

// changeCluster is like updateCluster, but the change gets a revision.
func (m *Machine) changeCluster(modify func(*statepb.Cluster)) *statepb.Result {
	m.updateCluster(modify)
	m.nextRevision()
	return m.ok()
}

func (m *Machine) setLimits(s *statepb.SetLimits) *statepb.Result {
	limits, err := withDefaults(s.Limits)
	if err != nil {
		return m.refuse(statepb.Result_INVALID, "%v", err)
	}
	if proto.Equal(s.Limits, m.cluster.Limits) {
		return m.ok()
	}
	m.limits = limits
	return m.changeCluster(func(c *statepb.Cluster) { c.Limits = s.Limits })
}

// raiseFeature raises the feature level (S9). decodeEntry refuses levels that this release does not know.
func (m *Machine) raiseFeature(r *statepb.RaiseFeature) *statepb.Result {
	if r.Level <= m.cluster.Feature {
		return m.ok()
	}
	return m.changeCluster(func(c *statepb.Cluster) { c.Feature = r.Level })
}

func (m *Machine) setRefusalsForged(s *statepb.SetRefusalsForged) *statepb.Result {
	if s.Forged == m.cluster.RefusalsForged {
		return m.ok()
	}
	return m.changeCluster(func(c *statepb.Cluster) { c.RefusalsForged = s.Forged })
}
