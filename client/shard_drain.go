package client

import (
	"context"
	"net/http"
)

// DrainedNodes is the reply to GET /drained, and to PUT and DELETE /drained/{name}.
type DrainedNodes struct {
	// Nodes are the names of the nodes that get no shards, sorted.
	Nodes []string `json:"nodes"`
}

// DrainedNodes returns the names of the nodes that are drained, sorted.
func (c *Client) DrainedNodes(ctx context.Context) ([]string, error) {
	var drained DrainedNodes
	_, err := c.decode(ctx, request{op: "list drained nodes", path: "/drained", query: c.reading()}, &drained)
	return drained.Nodes, err
}

// DrainShards makes the workers on a node hand their shards over, as kith's Node.DrainShards does,
// and returns all nodes that are drained. It does not wait for the moves. The error is
// shard.ErrInvalid if the cluster has no such node.
func (c *Client) DrainShards(ctx context.Context, node string) (drained []string, err error) {
	return c.setDrained(ctx, "drain shards of", http.MethodPut, node)
}

// UndrainShards lets a node have shards again, and returns the nodes that are still drained.
func (c *Client) UndrainShards(ctx context.Context, node string) (drained []string, err error) {
	return c.setDrained(ctx, "undrain shards of", http.MethodDelete, node)
}

func (c *Client) setDrained(ctx context.Context, op, method, node string) ([]string, error) {
	var drained DrainedNodes
	r := request{op: op, name: node, method: method, path: namePath("/drained/", node), repeatable: true}
	_, err := c.decode(ctx, r, &drained)
	return drained.Nodes, err
}
