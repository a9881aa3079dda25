package raftnode

// IsInContact reports whether this node has heard from the leader within the last second, and keeps
// up with it. It does not block.
func (n *Node) IsInContact() bool {
	r := n.current()
	return r != nil && r.IsInContact()
}
