package consensus

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/timeline"
)

const (
	// stagger is the head start of each voter over the next one: those that campaign at the same
	// time split the votes.
	stagger = 15 * time.Millisecond
	// maxCampaigns limits the early campaigns. After them raft's election timeout applies.
	maxCampaigns = 12
	// noLeaderTicks is how long there is no leader before that is logged. By then elections are
	// over, unless a majority of the voters is missing.
	noLeaderTicks = uint64(3 * time.Second / tickInterval)
)

// campaign makes this node campaign early after a crash of the leader (S15). Silence waits for
// raft's election timeout. It belongs to the Raft loop.
type campaign struct {
	timer    *time.Timer // nil unless this node is about to campaign
	attempts int
	waited   bool // for the votes of the last attempt
}

func (c *campaign) stop() {
	if c.timer != nil {
		c.timer.Stop()
	}
	*c = campaign{}
}

// memberCrashed is called when the process of a member has certainly or probably died. If it was
// the leader, this node forgets it, so that it grants its vote at once, and the voters campaign in
// the order of their IDs.
func (m *member) memberCrashed(id uint64, why string) {
	if id != m.lead || id == m.id {
		return
	}
	m.log.Info("the leader has crashed", "leader", m.name(id), "reason", why)
	m.history.lost = m.name(id) + " has crashed: " + why
	if err := m.node.ForgetLeader(); err != nil {
		m.log.Debug("raft does not forget the leader", "error", err)
	}
	m.campaign.stop()
	voters := slices.Sorted(slices.Values(m.conf.GetVoters()))
	voters = slices.DeleteFunc(voters, func(voter uint64) bool { return voter == id })
	if rank := slices.Index(voters, m.id); rank >= 0 {
		m.campaignAfter(time.Duration(rank) * max(stagger, m.timing.response))
	}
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

// tryCampaign campaigns, and again with jitter until there is a leader: voters that have not
// noticed the crash ignore the first attempts. Each attempt waits longer than the one before, and
// none interrupts voters that are still writing their votes.
func (m *member) tryCampaign() {
	c := &m.campaign
	if m.lead != raft.None && c.attempts > 0 || c.attempts >= maxCampaigns {
		c.stop()
		return
	}

	if !m.store.IsSynced() {
		m.campaignAfter(stagger)
		return
	}
	if !c.waited && m.node.BasicStatus().RaftState == raft.StateCandidate {
		c.waited = true
		m.campaignAfter(m.timing.response + rand.N(stagger))
		return
	}

	c.waited = false
	if err := m.node.Campaign(); err != nil {
		m.log.Debug("raft does not campaign", "error", err)
	}
	pause := max(stagger, m.timing.response) << min(c.attempts/2, 5)
	c.attempts++
	m.campaignAfter(pause + rand.N(3*pause))
}

// warnNoLeader logs once that this node has had no leader for a while.
func (m *member) warnNoLeader() {
	if m.lead != raft.None || m.tick != m.leaderLost+noLeaderTicks {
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
