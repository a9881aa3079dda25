package consensus

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/node/timeline"
)

const (
	// stagger is the head start of each voter over the next one: those that campaign at the same time split the votes.
	stagger = 15 * time.Millisecond
	// maxCampaigns limits the early campaigns. After them raft's election timeout applies.
	maxCampaigns = 12
	// noLeaderTicks is how long there is no leader before that is logged. By then elections are over, unless a majority of the
	// voters is missing.
	noLeaderTicks = uint64(3 * time.Second / tickInterval)
)

// campaign makes this node campaign early after a crash of the leader (S15). Silence waits for raft's election timeout. It
// belongs to the Raft loop.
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

// memberCrashed is called when the process of a member has certainly or probably died. If it was the leader, this node forgets
// it, so that it grants its vote at once, and the voters campaign in the order of their IDs.
func (r *Replica) memberCrashed(id uint64, why string) {
	if id != r.lead || id == r.id {
		return
	}
	r.log.Info("the leader has crashed", "leader", r.name(id), "reason", why)
	r.history.lost = r.name(id) + " has crashed: " + why
	if err := r.node.ForgetLeader(); err != nil {
		r.log.Debug("raft does not forget the leader", "error", err)
	}
	r.campaign.stop()
	voters := slices.Sorted(slices.Values(r.conf.GetVoters()))
	voters = slices.DeleteFunc(voters, func(voter uint64) bool { return voter == id })
	if rank := slices.Index(voters, r.id); rank >= 0 {
		r.campaignAfter(time.Duration(rank) * max(stagger, r.timing.response))
	}
}

func (r *Replica) campaignAfter(d time.Duration) {
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		r.inbox.do(func() {
			if r.campaign.timer == timer {
				r.tryCampaign()
			}
		})
	})
	r.campaign.timer = timer
}

// tryCampaign campaigns, and again with jitter until there is a leader: voters that have not noticed the crash ignore the first
// attempts. Each attempt waits longer than the one before, and none interrupts voters that are still writing their votes.
func (r *Replica) tryCampaign() {
	c := &r.campaign
	if r.lead != raft.None && c.attempts > 0 || c.attempts >= maxCampaigns {
		c.stop()
		return
	}
	if !c.waited && r.node.BasicStatus().RaftState == raft.StateCandidate {
		c.waited = true
		r.campaignAfter(r.timing.round() + rand.N(stagger))
		return
	}
	c.waited = false
	if err := r.node.Campaign(); err != nil {
		r.log.Debug("raft does not campaign", "error", err)
	}
	pause := max(stagger, r.timing.response) << min(c.attempts/2, 5)
	c.attempts++
	r.campaignAfter(pause + rand.N(3*pause))
}

// warnNoLeader logs once that this node has had no leader for a while.
func (r *Replica) warnNoLeader() {
	if r.lead != raft.None || r.tick != r.leaderLost+noLeaderTicks {
		return
	}
	var missing []string
	for id, m := range *r.members.Load() {
		if r.needsPipes(id) && !m.pipes.Load().up() {
			missing = append(missing, r.name(id))
		}
	}
	r.log.Warn("no leader: writes wait for a majority of the voters", "term", r.term, "not_connected", missing)
	slices.Sort(missing)
	r.cfg.Timeline.Add(timeline.Event{
		Kind: timeline.Election, Text: "there is no leader: writes wait for a majority of the voters", Cause: "not connected: " + strings.Join(missing, ", "),
	})
}
