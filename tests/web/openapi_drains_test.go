package web

import (
	kithclient "github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kithtype"
)

func init() {
	documentedTypes["Drain"] = []any{kithtype.Drain{}}
	documentedTypes["Drains"] = []any{kithclient.Drains{}}
}

// drains begins and ends the drain of a node.
func (c *client) drains() {
	c.do(200, "PUT", "/drains/bravo", "")
	c.do(400, "PUT", "/drains/stranger", "")
	c.get("/drains")
	c.do(200, "DELETE", "/drains/bravo", "")
}
