package web

import (
	"fmt"
	"sync"

	kithclient "github.com/kith-go/kith/client"
)

func init() {
	documentedTypes["DrainedNodes"] = []any{kithclient.DrainedNodes{}}
	documentedTypes["RetriedShards"] = []any{kithclient.RetriedShards{}}
	documentedTypes["ShardEvent"] = []any{kithclient.ShardEvent{}}
	documentedTypes["ShardInfo"] = []any{kithclient.ShardInfo{}}
	documentedTypes["ShardOwner"] = []any{kithclient.ShardOwner{}}
	documentedTypes["ShardSet"] = []any{kithclient.ShardSet{}}
	documentedTypes["ShardSets"] = []any{kithclient.ShardSets{}}
	documentedTypes["ShardWorker"] = []any{kithclient.ShardWorker{}}
}

// shards is a worker with one shard, as a program without package client would be.
func (c *client) shards() {
	const serve, id = "/serve-shards/a%2Fb?count=1&weight=2&drain=1m&calls=true&loads=true&max-loads=2&load=1m&max-shards=5&min-workers=1", "X-Client-Id"
	answer := func(event map[string]any, body string) {
		c.do(200, "POST", fmt.Sprint("/serve/a%2Fb?id=", event["id"]), body)
	}

	c.do(404, "GET", "/shards/a%2Fb", "")
	c.do(404, "GET", "/shard-of/a%2Fb?key=k", "")
	c.do(404, "POST", "/shards/a%2Fb?key=k", "")

	c.do(200, "POST", "/sessions/sharder?ttl=10m", "")
	defer c.do(200, "DELETE", "/sessions/sharder", "")
	events := c.stream(serve, id, "sharder")
	defer events.close()
	ready, own := events.next("ready"), events.next("own")
	c.do(409, "GET", serve, "", id, "sharder", "Accept", "text/event-stream")
	c.do(406, "GET", serve, "", id, "sharder")

	c.do(200, "POST", fmt.Sprint("/serve/a%2Fb?id=", own["loaded_id"]), "")
	c.do(200, "PUT", "/drained/alpha", "")
	c.do(400, "PUT", "/drained/nobody", "")
	c.get("/drained")
	c.do(200, "POST", "/retry-shards/a%2Fb?shards=0", "")
	c.do(400, "POST", "/retry-shards/a%2Fb?shards=0,x", "")
	c.do(404, "POST", "/retry-shards/other", "")
	c.do(200, "DELETE", "/drained/alpha", "")

	c.get("/shards")
	c.get("/shards/a%2Fb?stale=true")
	if owner := c.get("/shard-of/a%2Fb?key=k"); owner["owner"] != "alpha" || owner["token"] != own["token"] {
		c.t.Errorf("the owner is %v, and the worker got %v", owner, own)
	}

	c.do(200, "PUT", fmt.Sprint("/data/state?if-held=shard:a%2Fb%2F0:", own["token"]), "saved")

	var calling sync.WaitGroup
	defer calling.Wait()
	calling.Go(func() { c.do(200, "POST", "/shards/a%2Fb?key=k&timeout=1m", "question") })
	answer(events.next("call"), "answer")
	calling.Wait()

	answer(ready, "")
	answer(events.next("drain"), "")
	events.next("end")
}
