package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/confchange"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// confState converts the cluster's configuration to the raft library's type.
func confState(c *statepb.Cluster) *pb.ConfState {
	conf := c.GetConfiguration()
	return &pb.ConfState{
		Voters: conf.GetVoters(), Learners: conf.GetLearners(),
		VotersOutgoing: conf.GetOutgoing(), LearnersNext: conf.GetNextLearners(), AutoLeave: new(len(conf.GetOutgoing()) > 0),
	}
}

func configuration(c *pb.ConfState) *statepb.Configuration {
	sorted := func(ids []uint64) []uint64 { return slices.Sorted(slices.Values(ids)) }
	return &statepb.Configuration{
		Voters: sorted(c.GetVoters()), Learners: sorted(c.GetLearners()),
		Outgoing: sorted(c.GetVotersOutgoing()), NextLearners: sorted(c.GetLearnersNext()),
	}
}

func sameConfState(a, b *pb.ConfState) bool { return proto.Equal(configuration(a), configuration(b)) }

// inConfState reports whether a member takes part in Raft.
func inConfState(c *pb.ConfState, id uint64) bool {
	return slices.Contains(c.GetVoters(), id) || slices.Contains(c.GetLearners(), id) || slices.Contains(c.GetVotersOutgoing(), id)
}

func isConfChange(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal }

// encodeConfChange returns the proposal of a configuration change. Raft makes it a joint change if
// it concerns several members, and ends the joint change by itself, with an entry that has no data.
// The context is the index of the expected configuration (S5).
func encodeConfChange(c *state.Reconfiguration) *pb.ConfChangeV2 {
	change := &pb.ConfChangeV2{Context: binary.AppendUvarint(nil, c.Expected)}
	for _, role := range []struct {
		kind pb.ConfChangeType
		ids  []uint64
	}{{pb.ConfChangeAddNode, c.Voters}, {pb.ConfChangeAddLearnerNode, c.Learners}, {pb.ConfChangeRemoveNode, c.Removed}} {
		for _, id := range role.ids {
			change.Changes = append(change.Changes, &pb.ConfChangeSingle{Type: &role.kind, NodeId: &id})
		}
	}
	return change
}

// confChange is a configuration change in the log.
type confChange struct {
	raft                   *pb.ConfChangeV2
	*state.Reconfiguration // nil for the end of a joint change
}

// decodeConfChange decodes a configuration change. It returns an error for a change that no correct
// member would propose, and the zero value for other entries.
func decodeConfChange(e *pb.Entry) (c confChange, err error) {
	if !isConfChange(e) {
		return c, nil
	}
	c.raft = new(pb.ConfChangeV2)
	if e.GetType() != pb.EntryConfChangeV2 {
		return c, fmt.Errorf("entry type %v", e.GetType())
	}
	if err := proto.Unmarshal(e.GetData(), c.raft); err != nil || len(e.GetData()) == 0 {
		return c, err
	}

	expected, n := binary.Uvarint(c.raft.GetContext())
	if n <= 0 || n != len(c.raft.GetContext()) || c.raft.GetTransition() != pb.ConfChangeTransitionAuto || len(c.raft.GetChanges()) == 0 {
		return c, errors.New("invalid configuration change")
	}
	c.Reconfiguration = &state.Reconfiguration{Expected: expected}
	lists := map[pb.ConfChangeType]*[]uint64{
		pb.ConfChangeAddNode: &c.Voters, pb.ConfChangeAddLearnerNode: &c.Learners, pb.ConfChangeRemoveNode: &c.Removed,
	}

	for _, change := range c.raft.GetChanges() {
		list := lists[change.GetType()]
		if list == nil || change.GetNodeId() == 0 {
			return c, fmt.Errorf("invalid configuration change: %v", change)
		}
		*list = append(*list, change.GetNodeId())
	}
	return c, nil
}

// applyConfChange applies a configuration change, unless the state machine refuses it. mu is held.
func (c *core) applyConfChange(e *pb.Entry, changeConf func(*pb.ConfChangeV2) *pb.ConfState) error {
	change, err := decodeConfChange(e)
	if err != nil {
		return err
	}

	refused, err := c.machine.Reconfigure(e.GetIndex(), e.GetTerm(), change.Reconfiguration, func() *statepb.Configuration {
		c.conf = changeConf(change.raft)
		return configuration(c.conf)
	})
	switch {
	case err != nil:
		return err
	case refused != nil:
		c.log.Info("configuration change without effect", "index", e.GetIndex(), "reason", refused)
	default:
		c.log.Info("configuration changed", "index", e.GetIndex(),
			"voters", c.conf.GetVoters(), "learners", c.conf.GetLearners(), "outgoing", c.conf.GetVotersOutgoing())
		c.recordConfiguration(e.GetIndex())
	}
	return nil
}

// nextConf returns the configuration after a change, without a Raft node.
func (c *core) nextConf(change *pb.ConfChangeV2) *pb.ConfState { return nextConfState(c.conf, change) }

// nextConfState returns the configuration after a change, as raft computes it on members.
func nextConfState(now *pb.ConfState, change *pb.ConfChangeV2) *pb.ConfState {
	changer := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0), LastIndex: 1}
	t := &changer.Tracker

	var restoring, err error
	t.Config, t.Progress, restoring = confchange.Restore(changer, now)
	switch autoLeave, joint := change.EnterJoint(); {
	case change.LeaveJoint():
		t.Config, t.Progress, err = changer.LeaveJoint()
	case joint:
		t.Config, t.Progress, err = changer.EnterJoint(autoLeave, change.GetChanges()...)
	default:
		t.Config, t.Progress, err = changer.Simple(change.GetChanges()...)
	}
	if err := errors.Join(restoring, err); err != nil {
		// The raft library would panic here too.
		panic(fmt.Sprintf("a configuration change that the state machine has accepted: %v", err))
	}
	return t.ConfState()
}
