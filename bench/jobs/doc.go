// Command jobs compares package jobs with a JetStream work queue, asynq and river. It needs Linux, and
// "make bench-redis bench-postgres". Run it in the bench directory:
//
//	go run ./jobs -time 600ms -rounds 5    (five minutes)
//	go run ./jobs -quick                   (a smoke test without meaningful results)
//
// # Systems
//
// Each round starts each system anew, and runs it alone. One process adds the jobs and has the worker.
// A job's arguments are about 120 bytes of JSON.
//
//   - kith: three nodes with default settings. A majority syncs each new job, assignment and end. The
//     worker is in a follower, and takes up to 128 short jobs in advance.
//   - nats: three servers with "sync_interval: always", and a stream with three replicas and work queue
//     retention. The client is connected to the stream's leader. It uses Consume, which fetches 500
//     messages in advance, and does not wait for its acknowledgements. MaxAckPending is 10,000.
//   - nats-defaults: the same, but the servers sync only every two minutes.
//   - asynq: Redis with its defaults and two replicas, which waits for no disk and no replica. An idle
//     worker polls every 10 ms instead of every second.
//   - river: one PostgreSQL server without replicas, which syncs each commit. FetchCooldown is its
//     minimum of 1 ms instead of 100, and FetchPollInterval is 20 ms instead of a second. Adds without
//     a worker keep the default, which makes them faster. The pool has 32 connections, shared_buffers is
//     512 MB, and the table is vacuumed before a worker starts. It fetches jobs only for free slots.
//
// # Measurements
//
//   - Jobs per second: a worker with 1, 16 or 256 slots, shown as callers, works off a backlog that lasts
//     about -time. The time runs from the start of the 51st job until the queue has recorded all
//     ends. An empty job returns at once, and the others sleep.
//   - Transactions for each job are kith's revisions during that time. A job with a write sets a key
//     in Job.Txn.
//   - Adds: 64 callers add one job after the other, without a worker.
//   - Delay: 200 jobs arrive each second for a worker with 16 slots. The time runs from the planned
//     call of Add to the start of the job.
//   - Kills: a worker runs a job and gets SIGKILL, while a second worker is idle. The time runs until the
//     job starts there. These times are timeouts, so all systems wait side by side. kith waits ten
//     seconds for a spare node, unless the killed one restarts. JetStream has its default AckWait of 30 s.
//     river rescues jobs after 30 s instead of an hour, which also limits a job to that time. asynq's
//     lease and its check once a minute are fixed; it retries without its usual pause.
package main
