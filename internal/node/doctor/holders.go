package doctor

import (
	"time"

	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
)

// minSilence is how long a member must be silent to count. A new leader needs a moment to judge.
const minSilence = 2 * time.Second

// silentHolders returns the nodes that hold a slot and do not answer. The leader knows which
// members answer. Other nodes rely on gossip.
func silentHolders(machine *state.Machine, s *kithtype.ConsensusStatus, members []membership.Member) (all []health.SilentHolder) {
	runs := make(map[string]bool, len(members))
	for _, m := range members {
		runs[m.Name] = m.Local || m.Status == membership.StatusAlive || m.Status == membership.StatusLeaving
	}

	add := func(name string, id uint64) {
		if ttl := holdingTTL(machine, id); ttl > 0 {
			all = append(all, health.SilentHolder{Name: name, TTL: ttl})
		}
	}
	for _, m := range s.Members {
		if m.Verdict == "silent" && m.Failing >= minSilence || m.Verdict == "" && !runs[m.Name] {
			add(m.Name, m.RaftID)
		}
	}
	for _, o := range machine.Observers() {
		if !runs[o.GetName()] {
			add(o.GetName(), o.GetId())
		}
	}
	return all
}

// holdingTTL returns the longest TTL of a node's own sessions that hold a slot, 0 if none does.
func holdingTTL(machine *state.Machine, node uint64) (ttl time.Duration) {
	for session := range machine.SessionsOf(node) {
		for q, slot := range machine.SessionSlots(session.ID) {
			if position, _ := q.Find(slot.Token); position < q.Holding() {
				ttl = max(ttl, time.Duration(session.TTL)*time.Millisecond)
				break
			}
		}
	}
	return ttl
}
