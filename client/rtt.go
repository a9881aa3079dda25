package client

import (
	"context"
	"net/url"
)

// RTTEstimate is the reply to GET /rtt.
type RTTEstimate struct {
	// From and To are the names of the two members.
	From string `json:"from"`
	To   string `json:"to"`
	// RTT is the estimated round trip between the two members.
	RTT Millis `json:"rtt_ms"`
}

// EstimateRTT estimates the round trip between two members from their network coordinates, like
// kith.Node.EstimateRTT. An empty from means the agent's node.
//
// The error matches transport.ErrNoPeer for a name that gossip does not know. For a member without
// a coordinate it is a [*ReplyError] with the code 409.
func (c *Client) EstimateRTT(ctx context.Context, from, to string) (estimate RTTEstimate, err error) {
	query := url.Values{"to": {to}}
	if from != "" {
		query.Set("from", from)
	}

	_, err = c.decode(ctx, request{op: "estimate round trip", path: "/rtt", query: query}, &estimate)
	return estimate, err
}
