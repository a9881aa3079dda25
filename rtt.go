package kith

import "time"

// EstimateRTT returns the round trip between two members, as their network coordinates estimate it.
// Either may be this node. It sends nothing and does not block. Estimates are rough for about the
// first minute after a start.
//
// The error matches membership.ErrUnknownMember, or membership.ErrNoCoordinate for a member that
// has left or failed, has just started, or runs release 0.3.0.
func (n *Node) EstimateRTT(a, b string) (time.Duration, error) { return n.gossip.EstimateRTT(a, b) }
