package consensus

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/raft/consensus/describe"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// history is what the timeline needs to know about past elections. It belongs to the Raft loop.
type history struct {
	// former is the last leader, and lost why it no longer leads, "" if this node does not know.
	former uint64
	lost   string
	term   uint64 // of the last leader
}

// recordLeader records a new leader in the timeline, with the loss of the previous leader as the
// cause.
func (m *member) recordLeader() {
	h := &m.history
	if !m.live && m.cfg.Timeline != nil { // committed entries from before the start follow now
		// add fails only when the replica ends.
		_ = m.reads.add(&read{done: func(_ uint64, err error) { m.live = m.live || err == nil }})
	}
	if h.term == m.term { // this node has reconnected to the same leader
		h.lost = ""
		return
	}
	m.cfg.Timeline.Add(timeline.Event{
		Kind:  timeline.Election,
		Text:  m.name(m.lead) + " leads the cluster",
		Cause: h.lost,
		ID:    fmt.Sprint("term ", m.term),
	})
	h.former, h.lost, h.term = m.lead, "", m.term
}

// recordLoss notes why there is no leader, unless a reason is known already.
func (m *member) recordLoss() {
	h := &m.history
	switch {
	case h.lost != "" || h.former == raft.None:
	case h.former == m.id:
		if m.term == h.term { // otherwise another voter has begun an election, and knows why
			h.lost = m.name(m.id) + " did not reach a majority of the voters"
		}
	case m.node.BasicStatus().RaftState != raft.StateFollower:
		// This node's election timeout has passed.
		h.lost = m.name(h.former) + " did not answer"
	}
}

// recordEvents records what applied entries have changed. endCause returns why a session has ended,
// "" if this node does not know.
func (c *core) recordEvents(events []state.Event, before *statepb.Cluster, endCause func(state.Event) string) {
	if !c.live {
		return
	}
	for len(events) > 0 {
		e, covered := describe.NextEvent(events)
		e.Cause = cmp.Or(endCause(events[0]), e.Cause)
		c.cfg.Timeline.Add(e)
		events = events[covered:]
	}
	if now := c.machine.Cluster(); now.GetPeersRevision() != before.GetPeersRevision() {
		c.cfg.Timeline.Add(timeline.Event{
			Kind: timeline.Members, Text: "the peers list has changed: " + describe.PeersChange(before.GetPeers(), now.GetPeers()),
			ID: fmt.Sprint("peers ", now.GetPeersRevision()),
		})
	}
}

// endCause returns why this node has ended a session as the leader, "" if it has not.
func (m *member) endCause(e state.Event) string {
	if m.leader == nil || e.Queue != "" || e.End != state.SessionLost {
		return ""
	}
	return m.leader.leases.Cause(e.Session)
}

// recordConfiguration records the voters and learners once a change of them is complete.
func (c *core) recordConfiguration(index uint64) {
	if !c.live || len(c.conf.GetVotersOutgoing()) > 0 {
		return
	}

	text := describe.Configuration(c.machine.Cluster(), c.conf.GetVoters(), c.conf.GetLearners())
	c.cfg.Timeline.Add(timeline.Event{Kind: timeline.Members, Text: text, ID: fmt.Sprint("entry ", index)})
}

// recordDisk records the beginning and the end of a problem of this node's disk.
func (c *core) recordDisk(text string, err error) {
	e := timeline.Event{Kind: timeline.Disk, Text: text}
	if err != nil {
		e.Cause = err.Error()
	}
	c.cfg.Timeline.Add(e)
}

// warnNoLeader logs once that this node has had no leader for a while.
func (m *member) warnNoLeader() {
	if m.lead != raft.None || m.tick != m.leaderLost+timeouts.Ticks(timeouts.NoLeader) {
		return
	}
	var missing []string
	for id, p := range *m.peers.Load() {
		if m.needsPipes(id) && !p.pipes.Load().up() {
			missing = append(missing, m.name(id))
		}
	}
	m.log.Warn("no leader: writes wait for a majority of the voters", "term", m.term, "not_connected", missing)
	slices.Sort(missing)
	m.cfg.Timeline.Add(timeline.Event{
		Kind:  timeline.Election,
		Text:  "there is no leader: writes wait for a majority of the voters",
		Cause: "not connected: " + strings.Join(missing, ", "),
	})
}
