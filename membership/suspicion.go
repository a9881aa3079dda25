package membership

import "github.com/hashicorp/memberlist"

// suspicionLimit keeps memberlist from waiting for confirmations that cannot come.
//
// A suspect has more time to refute while few members have confirmed the suspicion. memberlist skips
// this extra time in a cluster that is too small for the confirmations, but its count includes
// members that have left or failed in the last 30 seconds. suspicionLimit makes the same decision
// from the number of running members.
//
// memberlist holds the same lock when it reports events and when it reads the setting.
type suspicionLimit struct {
	memberlist.EventDelegate
	config  *memberlist.Config
	usual   int // config.SuspicionMaxTimeoutMult, if enough members run
	running int
}

// limitSuspicions adds a suspicionLimit to the configuration of one memberlist.
func limitSuspicions(config *memberlist.Config) {
	config.Events = &suspicionLimit{EventDelegate: config.Events, config: config, usual: config.SuspicionMaxTimeoutMult}
}

func (s *suspicionLimit) NotifyJoin(n *memberlist.Node) {
	s.count(1)
	s.EventDelegate.NotifyJoin(n)
}

func (s *suspicionLimit) NotifyLeave(n *memberlist.Node) {
	s.count(-1)
	s.EventDelegate.NotifyLeave(n)
}

func (s *suspicionLimit) count(change int) {
	s.running += change

	// memberlist wants SuspicionMult-2 confirmations, from nodes other than this node and the
	// suspect.
	s.config.SuspicionMaxTimeoutMult = s.usual
	if s.running < s.config.SuspicionMult {
		s.config.SuspicionMaxTimeoutMult = 1
	}
}
