// Command forward measures package forward with three replicas, which are processes on the loopback
// interface. This process is their client. Run it with "make bench-forward".
//
// A request is a POST of 128 bytes to the owner of a shard, which replies with the same bytes. The
// client speaks plain HTTP/1.1. The hop is encrypted: kith has a cluster key, and the rival is an
// httputil.ReverseProxy in the same replica, with TLS to the same owner, warm connections and a pool
// of buffers.
//
// A local request reaches the owner directly, and its rival is the bare handler. The benchmark opens
// 20,000 idle WebSockets, or as many as its limit of open files allows.
//
// In the rolling restart, the client avoids the replica that restarts, as a load balancer does, and
// retries nothing. Handlers append the IDs of these requests to files, which show repetitions.
//
// With -profile, each replica writes a CPU profile of its whole first run.
package main
