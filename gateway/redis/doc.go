// Package redis lets programs in any language call functions of a cluster through a Redis server, with the protocol of
// Cerbas. A function is a handler that any node of the cluster has registered with kith.Node.Handle.
//
//	go redis.Serve(ctx, node, redis.Options{URL: "redis://127.0.0.1:6379/1"})
//
// A client in Python:
//
//	r, number = redis.Redis(db=1, socket_timeout=None), secrets.randbits(62)
//	r.set("CERBAS-REQUEST-%010d" % number, json.dumps({"func": "sum", "args": {"a": 3, "b": 4}, "reply": "list"}))
//	r.rpush("CERBAS-QUEUE", number)
//	r.blpop("CERBAS-RESPONSE-1-%010d" % number)   # {"status":"ok","data":7}
//
// # Protocol
//
// The handler receives "args" as its body, {} if there are none, and replies with JSON. A reply that is not JSON
// becomes a JSON string. The client receives {"status":"ok","data":…} or {"status":"error","data":"the error's text"}.
// With "delay" in the request, the function is called after that many milliseconds.
//
// The number of a request has at most 19 digits, without leading zeros; a client takes a random
// one, or increments the key CERBAS-COUNTER. With "reply": "list", the reply is in the list
// CERBAS-RESPONSE-DATABASE-NUMBER for 30 seconds. Without that field, as with Cerbas's own clients,
// the reply is published on the channel of that name, and as MessagePack on the channel with the
// prefix "MSGPACK:". An error is sent to both if the gateway cannot read the request.
//
// The names CERBAS_COUNTER, CERBAS_QUEUE and CERBAS-REQ-%010d work as well. So that clients with either counter do not
// share a reply channel, the gateway keeps the second counter 1,000,000,000 above the first, from its first start on.
//
// Texts of errors that do not come from the function: "Undefined function", "timeout", "cerbas authorization - invalid
// source", "cerbas authorization - invalid user", "error" if the function panicked, and "bad call: " with the reason
// for a malformed request.
//
// # Promises
//
// Any number of gateways may serve the same queue. Each request is called by one of them, at most once. A request that
// waits in the queue, or for the end of its delay, stays in Redis, and survives a crash of any gateway. If a gateway
// dies after it has taken a request, another one replies within 15 seconds with an error that says so: the function may
// have run. If the gateway's machine loses power or network, this can also happen to one request that is made within the
// next 3 seconds. These promises are as durable as Redis is: if it restarts with older data, requests can be lost, or
// called again.
//
// A client may subscribe up to 30 seconds after the function has returned. While more than 64 MiB
// of replies wait for subscribers, that time is one second.
//
// # Problems
//
// [Gateway.Problems] reports why Redis cannot be used, replies that fail, an eviction policy that
// loses requests, and rejected requests whose client did not wait for the error.
//
// # Security
//
// Everyone who can write to the Redis database can call functions. [Options.Functions] limits which
// functions. The user and source in a request are what the client claims; checking them protects
// against mistakes only. docs/redis.md has an access list for Redis.
package redis
