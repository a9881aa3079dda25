package kith

// knownLeader implements transport.Config.KnownLeader. A node that may be cut off names no leader. A
// request that it sent could be lost with an unknown outcome, whereas a failed read is not done.
func (n *Node) knownLeader(group string) string {
	if !n.hasStarted() || !n.raft.IsInContact() {
		return ""
	}
	return n.queues.KnownLeader(group)
}

// leads implements transport.Config.Leads.
func (n *Node) leads(group string) bool { return n.hasStarted() && n.queues.Leads(group) }

func (n *Node) hasStarted() bool {
	select {
	case <-n.started:
		return true
	default:
		return false
	}
}
