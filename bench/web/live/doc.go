// Command live compares package live with two other ways to send server-sent events from several
// replicas. It needs Linux, Redis 7.2 or later, and 11,000 file descriptors. Run it with
// "make bench-live".
//
// # Systems
//
// Each system has three replicas, which serve streams over HTTP/1.1 and run the publishers.
//
//   - "kith" has a voter and a hub in each replica, and syncs each event to the disks of a majority.
//   - "pubsub" is a plain handler. Each replica subscribes to the topics of its streams in Redis, and
//     drops the events that do not fit into a stream's queue. It cannot resume a stream.
//   - "centrifuge" is that library's SSE handler with its Redis broker, recovery, and a history of 100
//     events for each topic.
//
// Redis is one server with its defaults, so it waits for no disk and no replica.
//
// # Events
//
// A further process plays the browsers, and spreads its streams over the replicas. An event has 200
// bytes of data, which include the time at which it was published.
//
//   - With "one topic", one publisher causes 30,000 deliveries per second.
//   - With "a topic each", 1,000 streams have their own topics. Publishers pick them at random, in
//     closed loops, so the systems publish at different rates.
//
// "CPU" is the time of the replicas and of Redis, without the browsers, divided by the deliveries.
// "p50" and "p99" are the times from the call that publishes to the browser. "lost" counts the
// deliveries that are missing, in all measured windows together.
//
// The systems take turns, with new processes in each round. The replica of the first publisher
// changes with the round, so it is kith's leader in some rounds and a follower in others.
//
// # Memory
//
// New replicas get 1,000 idle streams with a topic each, and then 10,000. The result is the growth of
// their live heaps and stacks, without Redis. "growth" divides the total at the second size by the
// total at the first.
//
// With -profile, each replica writes a CPU profile of each case.
package main
