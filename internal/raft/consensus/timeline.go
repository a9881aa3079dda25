package consensus

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/node/timeline"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// history is what the timeline needs to know about the past. It belongs to the Raft loop.
type history struct {
	// live: this node has applied everything that was committed before it started. Other nodes have recorded that, with the right time.
	live bool
	// former is the last leader, and lost why it no longer leads, "" if this node does not know.
	former uint64
	lost   string
	term   uint64 // of the last leader
}

// recordLeader records a new leader. The loss of the last one is the cause.
func (r *Replica) recordLeader() {
	h := &r.history
	if !h.live && r.cfg.Timeline != nil { // committed entries from before the start follow now
		_ = r.reads.add(&read{done: func(_ uint64, err error) { h.live = h.live || err == nil }}) // fails only when the replica ends
	}
	if h.term == r.term { // this node has met it again
		h.lost = ""
		return
	}
	r.cfg.Timeline.Add(timeline.Event{
		Kind: timeline.Election, Text: r.name(r.lead) + " leads the cluster", Cause: h.lost, ID: fmt.Sprint("term ", r.term),
	})
	h.former, h.lost, h.term = r.lead, "", r.term
}

// recordLoss notes why there is no leader, unless a reason is known already.
func (r *Replica) recordLoss() {
	h := &r.history
	switch {
	case h.lost != "" || h.former == raft.None:
	case h.former == r.id:
		if r.term == h.term { // otherwise another voter has begun an election, and knows why
			h.lost = r.name(r.id) + " did not reach a majority of the voters"
		}
	case r.node.BasicStatus().RaftState != raft.StateFollower: // this node's election timeout has passed
		h.lost = r.name(h.former) + " did not answer"
	}
}

// recordEvents records what applied entries have changed.
func (r *Replica) recordEvents(events []state.Event, before *statepb.Cluster) {
	if !r.history.live {
		return
	}
	for len(events) > 0 {
		e, covered := nextEvent(events)
		e.Cause = cmp.Or(r.endCause(events[0]), e.Cause)
		r.cfg.Timeline.Add(e)
		events = events[covered:]
	}
	if now := r.machine.Cluster(); now.GetPeersRevision() != before.GetPeersRevision() {
		r.cfg.Timeline.Add(timeline.Event{
			Kind: timeline.Members, Text: "the peers list has changed: " + describePeers(before.GetPeers(), now.GetPeers()),
			ID: fmt.Sprint("peers ", now.GetPeersRevision()),
		})
	}
}

// endCause returns why this leader has ended a session, "" on other nodes.
func (r *Replica) endCause(e state.Event) string {
	if l := r.leases.sessions[e.Session]; l != nil && e.Queue == "" && e.End == state.SessionLost {
		return l.why
	}
	return ""
}

// sessionOwner returns whose session an event is about.
func sessionOwner(e state.Event) string {
	if e.Client {
		return "a client of " + e.Node
	}
	return e.Node
}

func describeEvent(e state.Event) (kind timeline.Kind, text, cause string) {
	owner := sessionOwner(e)
	ended := map[state.SessionEnd]string{
		state.SessionClosed:   owner + " has ended its session",
		state.SessionLost:     "the session of " + owner + " was lost",
		state.SessionReplaced: owner + " has restarted",
	}[e.End]
	if e.Queue == "" {
		return timeline.Session, ended, ""
	}
	kind, member := timeline.Lock, e.Member
	if e.Kind == statepb.QueueName_GROUP {
		kind = timeline.Group
	}
	if e.Node != "" && e.Node != member {
		member += " (on " + e.Node + ")"
	}
	text = fmt.Sprintf("%s %s: ", kind, e.Queue)
	switch {
	case e.Joined:
		return kind, text + member + " leads", "it is the first member"
	case e.Revoked:
		return kind, text + member + " was asked to release it", ""
	case e.Next != "" && kind == timeline.Lock:
		text += fmt.Sprintf("%s holds it instead of %s", e.Next, member)
	case e.Next != "":
		text += fmt.Sprintf("%s leads instead of %s", e.Next, member)
	case kind == timeline.Lock:
		text += member + " no longer holds it"
	default:
		text += member + " is no longer a member"
	}
	return kind, text, cmp.Or(ended, member+" has left the group")
}

// describePeers returns the difference of two peers lists, by name.
func describePeers(before, now []*statepb.Peer) string {
	var parts []string
	find := func(list []*statepb.Peer, name string) *statepb.Peer {
		if i := slices.IndexFunc(list, func(p *statepb.Peer) bool { return p.GetName() == name }); i >= 0 {
			return list[i]
		}
		return nil
	}
	for _, p := range now {
		if old := find(before, p.GetName()); old == nil {
			parts = append(parts, "added "+p.GetName())
		} else if !bytes.Equal(old.GetEntry(), p.GetEntry()) {
			parts = append(parts, "changed "+p.GetName())
		}
	}
	for _, p := range before {
		if find(now, p.GetName()) == nil {
			parts = append(parts, "removed "+p.GetName())
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "info")
}

// recordConfiguration records the voters and learners once a change of them is complete.
func (r *Replica) recordConfiguration(index uint64) {
	if !r.history.live || len(r.conf.GetVotersOutgoing()) > 0 {
		return
	}
	names := func(ids []uint64) string {
		var all []string
		for _, m := range r.machine.Cluster().GetMembers() {
			if slices.Contains(ids, m.GetRaftId()) {
				all = append(all, m.GetName())
			}
		}
		return strings.Join(all, ", ")
	}
	text := "the voters are " + names(r.conf.GetVoters())
	if learners := r.conf.GetLearners(); len(learners) > 0 {
		text += "; the learners are " + names(learners)
	}
	r.cfg.Timeline.Add(timeline.Event{Kind: timeline.Members, Text: text, ID: fmt.Sprint("entry ", index)})
}

// recordDisk records the beginning and the end of a problem of this node's disk.
func (r *Replica) recordDisk(text string, err error) {
	e := timeline.Event{Kind: timeline.Disk, Text: text}
	if err != nil {
		e.Cause = err.Error()
	}
	r.cfg.Timeline.Add(e)
}
