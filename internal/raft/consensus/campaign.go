package consensus

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/timeline"
)

const (
	// stagger is the head start of each voter over the next one: those that campaign at the same
	// time split the votes.
	stagger = 15 * time.Millisecond
	// maxCampaigns limits the early campaigns. After them raft's election timeout applies.
	maxCampaigns = 12
)

// campaign makes this node campaign early after a crash of the leader or a split vote (S15). Silence
// waits for raft's election timeout. It belongs to the Raft loop.
type campaign struct {
	timer    *time.Timer // nil unless this node is about to campaign
	term     uint64      // that has no leader
	attempts int
	// outranked: since its last request for votes or pre-votes, this node has met a better rival.
	outranked bool
}

func (c *campaign) stop() {
	if c.timer != nil {
		c.timer.Stop()
	}
	c.timer, c.attempts = nil, 0
}

// memberCrashed is called when the process of a member has certainly or probably died. If it was
// the leader, this node forgets it, so that it grants its vote at once, and the voters campaign in
// the order of their IDs.
func (m *member) memberCrashed(id uint64, why string) {
	m.late.Note(m.name(id), late.Report{})
	if id != m.lead || id == m.id {
		return
	}
	m.log.Info("the leader has crashed", "leader", m.name(id), "reason", why)
	m.history.lost = m.name(id) + " has crashed: " + why
	if err := m.node.ForgetLeader(); err != nil {
		m.log.Debug("raft does not forget the leader", "error", err)
	}
	voters := slices.Sorted(slices.Values(m.conf.GetVoters()))
	voters = slices.DeleteFunc(voters, func(voter uint64) bool { return voter == id })
	if rank := slices.Index(voters, m.id); rank >= 0 {
		m.beginCampaigns(time.Duration(rank) * m.headStart())
	}
}

// headStart returns the time that one campaign gets before the next.
func (m *member) headStart() time.Duration { return max(stagger, m.timing.response) }

// meetRival takes a request for a vote or a pre-vote. Of the voters that run for the same term, only
// the best goes on. The others ignore their pre-votes. If the votes are split already, the best one
// campaigns again, after the time in which one of them could still win.
func (m *member) meetRival(request *pb.Message) {
	s := m.node.BasicStatus()
	crossed := request.GetType() == pb.MsgPreVote && s.RaftState == raft.StatePreCandidate && request.GetTerm() == s.GetTerm()+1
	split := request.GetType() == pb.MsgVote && s.RaftState == raft.StateCandidate && request.GetTerm() == s.GetTerm()
	if !crossed && !split {
		return
	}

	c := &m.campaign
	switch c.outranked = c.outranked || m.isOutrankedBy(request); {
	case split && c.outranked:
		c.stop()
	case split:
		m.beginCampaigns(m.headStart() + stagger)
	}
}

// isOutrankedBy reports whether a rival has a newer log than this node, or the same and a lower ID.
func (m *member) isOutrankedBy(request *pb.Message) bool {
	last := m.store.LastIndex()
	lastTerm, _ := m.store.Log().Term(last) // always known
	return cmp.Or(
		cmp.Compare(request.GetLogTerm(), lastTerm),
		cmp.Compare(request.GetIndex(), last),
		cmp.Compare(m.id, request.GetFrom()),
	) > 0
}

// beginCampaigns campaigns after a delay, and from then on until the present term is over.
func (m *member) beginCampaigns(delay time.Duration) {
	m.campaign.stop()
	m.campaign.term = m.node.BasicStatus().GetTerm()
	m.campaignAfter(delay)
}

func (m *member) campaignAfter(d time.Duration) {
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		m.inbox.do(func() {
			if m.campaign.timer == timer {
				m.tryCampaign()
			}
		})
	})
	m.campaign.timer = timer
}

// tryCampaign campaigns, and again with jitter until an election begins: voters that have not
// noticed the crash ignore the first attempts. Each attempt waits longer than the one before, and
// none interrupts voters that are still writing their votes.
func (m *member) tryCampaign() {
	c := &m.campaign
	if m.lead != raft.None && c.attempts > 0 || c.attempts >= maxCampaigns || m.node.BasicStatus().GetTerm() != c.term {
		c.stop()
		return
	}

	if !m.store.IsSynced() {
		m.campaignAfter(m.headStart())
		return
	}

	if err := m.node.Campaign(); err != nil {
		m.log.Debug("raft does not campaign", "error", err)
	}
	pause := m.headStart() << min(c.attempts/2, 5)
	c.attempts++
	m.campaignAfter(pause + rand.N(3*pause))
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
