package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/kith-go/kith/kithtype"
)

// MessageClients returns the ZeroMQ clients that the cluster admits, and where they are connected. It
// needs a majority, and waits up to two seconds for nodes that do not answer.
func (c *Client) MessageClients(ctx context.Context) (list kithtype.MessageClients, err error) {
	_, err = c.decode(ctx, request{op: "list clients", path: "/clients"}, &list)
	return list, err
}

// AddMessageClient admits a ZeroMQ client to all nodes, and returns the resulting list. publicKey is
// the public half of the client's CURVE pair; see clusterkey.NewCurvePair. It waits a few seconds at
// most until the nodes know the key. It fails if the cluster has no key, or if the list has the name
// with another key.
func (c *Client) AddMessageClient(ctx context.Context, name, publicKey string) (list kithtype.MessageClients, err error) {
	_, err = c.decode(ctx, request{
		op:         "add client",
		name:       name,
		method:     http.MethodPut,
		path:       namePath("/clients/", name),
		query:      url.Values{"key": {publicKey}},
		repeatable: true,
	}, &list)
	return list, err
}

// RemoveMessageClient removes a client that [Client.AddMessageClient] has added, and returns the
// resulting list. That list still has the name if the settings of some node admit it. It waits a few
// seconds at most until the client's connections are closed. It fails if the name was not added.
func (c *Client) RemoveMessageClient(ctx context.Context, name string) (list kithtype.MessageClients, err error) {
	r := request{op: "remove client", name: name, method: http.MethodDelete, path: namePath("/clients/", name)}
	_, err = c.decode(ctx, r, &list)
	return list, err
}
