package web

import (
	"net/url"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/kithtype"
)

func init() {
	documentedTypes["MessageClient"] = []any{kithtype.MessageClient{}}
	documentedTypes["MessageClients"] = []any{kithtype.MessageClients{}}
}

// messageClients adds and removes a ZeroMQ client.
func (c *client) messageClients() {
	withNewKey := func() string { return "/clients/a%2Fb?key=" + url.QueryEscape(clusterkey.NewCurvePair().Public) }

	c.do(200, "PUT", withNewKey(), "")
	c.do(409, "PUT", withNewKey(), "")
	c.get("/clients")
	c.do(200, "DELETE", "/clients/a%2Fb", "")
	c.do(404, "DELETE", "/clients/a%2Fb", "")
}
