package client

import (
	"context"
	"net/http"

	"github.com/kith-go/kith/kithtype"
)

// Drains is the reply to GET /drains, and to PUT and DELETE /drains/{name}.
type Drains struct {
	// Drains describe the nodes that drain, sorted by name.
	Drains []kithtype.Drain `json:"drains"`
}

// Drains returns the nodes that drain, for any cause, sorted by name.
func (c *Client) Drains(ctx context.Context) ([]kithtype.Drain, error) {
	var reply Drains
	_, err := c.decode(ctx, request{op: "list drains", path: "/drains", query: c.reading()}, &reply)
	return reply.Drains, err
}

// Drain makes a node the last choice for work, as kith's Node.Drain does. It does not wait for the
// moves, which [Client.Drains] shows. The error is kv.ErrInvalid if the cluster has no such node, or
// if the node's release cannot drain.
func (c *Client) Drain(ctx context.Context, node string) error {
	return c.changeDrain(ctx, "drain", http.MethodPut, node)
}

// Undrain ends [Client.Drain]. It changes nothing for a node that is not drained.
func (c *Client) Undrain(ctx context.Context, node string) error {
	return c.changeDrain(ctx, "undrain", http.MethodDelete, node)
}

func (c *Client) changeDrain(ctx context.Context, op, method, node string) error {
	_, _, err := c.do(ctx, request{op: op, name: node, method: method, path: namePath("/drains/", node), repeatable: true})
	return err
}
