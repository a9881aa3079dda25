package consensus

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/state"
)

// applyEntries applies committed entries to the state machine. It returns their combined outcome,
// which includes only the answers for this node.
func (c *core) applyEntries(entries []*pb.Entry) (state.Outcome, error) {
	before := c.machine.Cluster()
	out, err := c.applyToMachine(entries)
	if err != nil {
		return out, err
	}

	c.applied = entries[len(entries)-1].GetIndex()
	c.lastApplied.Store(c.applied)
	c.noteAdvance()
	if c.machine.Cluster() != before {
		c.updateCluster()
	}
	if out.Observers {
		c.updateObservers()
	}
	return out, nil
}

func (c *core) applyToMachine(entries []*pb.Entry) (all state.Outcome, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, e := range entries {
		if isConfChange(e) {
			if err := c.applyConfChange(e, c.driver.changeConf); err != nil {
				return all, err
			}
			c.driver.entryApplied(e, nil)
			continue
		}

		out, err := c.machine.Apply(e.GetIndex(), e.GetTerm(), e.GetData())
		if err != nil {
			return all, err
		}
		c.rememberPeers()
		c.driver.entryApplied(e, out.Answers)

		own := slices.DeleteFunc(out.Answers, func(a state.Answer) bool { return !c.isOwn(a) })
		all.Answers = append(all.Answers, own...)
		all.Changes = join(all.Changes, out.Changes)
		all.Ended = append(all.Ended, out.Ended...)
		all.Events = append(all.Events, out.Events...)
		all.Imported, all.Observers = all.Imported || out.Imported, all.Observers || out.Observers
		all.ReadHistory = all.ReadHistory || out.ReadHistory
	}
	c.readClock.follow(c.machine.Time(), c.machine.Term(), c.clock())
	return all, nil
}

// join is append without a copy if all is empty. Most passes apply one entry.
func join[T any](all, more []T) []T {
	if len(all) == 0 {
		return slices.Clip(more)
	}
	return append(all, more...)
}

// isOwn reports whether an answer is for this node. It matches a registration by the member's ID,
// because two members can have the same incarnation number.
func (c *core) isOwn(a state.Answer) bool {
	if a.Registration != nil {
		return a.Registration.GetMember() == c.id
	}
	return a.Proposer != 0 && a.Proposer == c.proposals.Proposer()
}

// notifySubscribers reports applied changes to the subscribers on this node.
func (c *core) notifySubscribers(out state.Outcome) {
	if len(out.Changes) > 0 {
		c.cfg.Notifier.Notify(out.Changes)
	}
	if out.Imported {
		c.cfg.Notifier.WakeAll()
	}
}

// updateCluster publishes the members and settings that the state machine has now.
func (c *core) updateCluster() {
	c.cluster.Store(c.machine.Cluster())
	// The change has no revision, because a watch of keys would mistake it for a key's revision.
	c.cfg.Notifier.Notify([]state.Change{{Name: ClusterKey}})
}

// currentKeys returns the keys that a restored snapshot can share with the current state, which
// serves reads meanwhile. It does not need raftMu.
func (c *core) currentKeys() (keys state.FrozenKeys) {
	c.View(func(m *state.Machine) { keys = m.Keys() })
	return keys
}

// replaceState switches to the state from a snapshot.
func (c *core) replaceState(machine *state.Machine) {
	c.mu.Lock()
	c.machine = machine
	c.attachReadClock()
	c.rememberPeers()
	c.mu.Unlock()
	c.conf, c.applied = confState(machine.Cluster()), machine.Index()
	c.lastApplied.Store(c.applied)
	c.noteAdvance()
	c.updateCluster()
	c.updateObservers()

	c.proposals.Retry(c.tick) // their results may be in the snapshot (S8)
	c.sessions.EndMissing(machine)
	c.cfg.Notifier.WakeAll()
	c.log.Info("installed a snapshot", "index", c.applied, "keys", machine.Len())
}
