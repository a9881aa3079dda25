// Command call compares calls of functions by name with Celery and with NATS micro services, on one machine. It
// needs Linux and redis-server, and for Celery python3-celery and python3-redis. Run it in the bench directory:
//
//	go run ./call          (five minutes)
//	go run ./call -quick   (a minute; a smoke test without meaningful results)
//
// The function returns its argument, an object of 100 bytes.
//
// Calls through Redis come from Python processes, one for each caller, in both systems (clients.py). For kith, they
// use the client in examples/redis-client, which sends three commands at once, or do what Cerbas's own client does,
// with five commands one after the other. One node with package gateway/redis serves them. For Celery, they wait for
// the result of a task, and a worker with one process for each CPU serves them. Each system has a Redis server of its
// own, without persistence.
//
// Direct calls are those of Node.Call from one kith node to another one, and requests to a NATS micro service
// through one server. Both clients are Go programs with one connection. Calls to the leader are the same with
// transport.LeaderOf. NATS has no leaders, so its requests are unchanged, and prove nothing about who answers.
//
// Callers run in closed loops. The systems alternate, and the report contains the median of all rounds. Other
// systems are paused with SIGSTOP meanwhile. CPU times are measured except for calls through Redis.
package main
