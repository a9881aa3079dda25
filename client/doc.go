// Package client is the Go client for the HTTP API of a kith agent. It links neither Raft, gossip
// nor Prometheus, so it suits programs that use a cluster without being one of its nodes.
//
//	c, err := client.New("10.0.0.1,10.0.0.2,10.0.0.3", token)
//	if err != nil { … }
//	defer c.Close()
//
//	_, err = c.Set(ctx, "config/mode", []byte("fast"), client.WriteOptions{})
//
// A [Client] reads, writes and watches keys, calls and serves functions, publishes messages, and
// operates the cluster. Locks and groups belong to a [Session]:
//
//	session, err := c.Session(ctx, client.SessionOptions{})
//	if err != nil { … }
//	defer session.Close(context.WithoutCancel(ctx))
//
//	held, err := session.Lock(ctx, "migration", client.LockOptions{})
//	if err != nil { … }
//	defer held.Release(ctx)
//
//	migrate(held.Context())
//	_, err = c.IfHeld(held).Set(ctx, "schema", []byte("17"), client.WriteOptions{})
//
// [Client.IfHeld] makes a write fail once the lock is no longer held, even if the program was
// paused and has not noticed. After an error, [OutcomeOf] says whether a change was made.
//
// A client with several addresses leaves a silent or stale agent within about ten seconds. If a proxy
// hides a dead connection, [Client.WaitChange] needs 20 seconds to notice, and streams need 45. A
// client with one address and no [Client.OnStale] also notices a paused agent only after 45 seconds.
//
// Package httpapi is the server, and documents the routes.
package client
