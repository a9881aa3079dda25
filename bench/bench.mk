# The benchmarks. The Makefile includes this file, so call make in the root of the repository.

.PHONY: bench bench-kv bench-lock bench-msg bench-change bench-call bench-fleet bench-shard bench-memory

# Benchmarks; docs/design/performance.md explains the results.
bench: tools
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench . -benchtime 2s -timeout 60m ./peers ./kithtest/memnet . ./membership
	$(GO) test -v -run 'TestIdleCostDoesNotGrow|TestMemoryIsFlatUnderChurn' ./membership -args -big
	cd bench && CGO_ENABLED=0 $(GO) test -v -timeout 60m ./gossip -args -big -quiet 1h -settle 1m
	cd bench && CGO_ENABLED=0 $(GO) run ./start

# Runs all benchmarks, in under an hour, and rewrites the figures of docs/design/performance.md and
# README.md. ARGS=kv repeats one suite; see bench/performance.
.PHONY: performance
performance: tools bench-redis bench-postgres
	@{ [ -e /usr/share/java/zookeeper.jar ] && /usr/bin/python3 -c 'import celery, redis'; } 2>/dev/null || \
		./.ci/install zookeeper python3-celery python3-redis || \
		echo "ZooKeeper and Celery could not be installed: the suites lock and call will be incomplete"
	cd bench && $(GO) run ./performance $(ARGS)

# Compares keys with dragonboat, hashicorp/raft, etcd and NATS JetStream, on this machine's disk, in half an hour.
# ARGS=-quick takes a minute; ARGS=-extra also measures a million keys.
bench-kv: tools bench-redis
	cd bench && CGO_ENABLED=0 $(GO) run ./kv $(ARGS)

# Compares locks and groups with etcd and, if installed (apt-get install zookeeper), ZooKeeper,
# in half an hour. ARGS=-quick takes a minute.
bench-lock: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./lock $(ARGS)

# Compares messages with plain libzmq, NATS, gRPC and TCP, in twenty minutes. Needs libzmq
# (apt-get install gcc libc6-dev pkg-config libzmq3-dev). ARGS=-quick takes a minute.
bench-msg: tools
	cd bench && $(GO) build -o ../bin/bench-msg-cgo ./msg
	cd bench && CGO_ENABLED=0 $(GO) run ./msg -cgo $(CURDIR)/bin/bench-msg-cgo $(ARGS)

# Compares with etcd what users notice while the cluster changes, in a few minutes. ARGS=-quick takes a
# minute; ARGS='-size 1024' has 1 GiB of state.
bench-change: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./change $(ARGS)

# Compares calls of functions with Celery (apt-get install python3-celery python3-redis) and NATS micro services, in
# five minutes. ARGS=-quick takes a minute.
bench-call: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./call $(ARGS)

# Compares three voters and 97 observers with three voters alone, and with etcd and 97 watching
# processes, in three minutes. ARGS='-observers 27' is smaller; ARGS=-h lists the flags.
bench-fleet:
	cd bench && CGO_ENABLED=0 $(GO) run ./fleet $(ARGS)

# Compares shards with mutexes in etcd and with a gossip ring (grafana/ckit), in about three minutes.
# ARGS=-quick takes a minute.
bench-shard: tools
	cd bench && CGO_ENABLED=0 $(GO) run ./shard $(or $(ARGS),-time 1s -rounds 9)

# Compares forwarded HTTP requests with httputil.ReverseProxy, in about two minutes. ARGS=-quick is a smoke test.
.PHONY: bench-forward
bench-forward:
	cd bench && CGO_ENABLED=0 $(GO) run ./forward $(or $(ARGS),-time 500ms -rounds 15)

# Compares rate limits and sessions with Redis, in two minutes. ARGS=-quick is a smoke test.
.PHONY: bench-web
bench-web: bench-redis
	cd bench && CGO_ENABLED=0 $(GO) run ./web $(or $(ARGS),-time 500ms -rounds 8)

# Compares server-sent events with Redis's pub/sub and centrifuge, in three minutes. ARGS=-quick is a smoke test.
.PHONY: bench-live
bench-live: bench-redis
	cd bench && CGO_ENABLED=0 $(GO) run ./web/live $(or $(ARGS),-time 1s -rounds 6)

# Compares jobs with JetStream, asynq and river, in five minutes. ARGS=-quick is a smoke test.
.PHONY: bench-jobs
bench-jobs: bench-redis bench-postgres
	cd bench && CGO_ENABLED=0 $(GO) run ./jobs $(or $(ARGS),-time 600ms -rounds 5)

# Measures locks beside bulk writes, retries and listers, in three minutes. ARGS=-quick is a smoke test.
.PHONY: bench-overload
bench-overload:
	cd bench && CGO_ENABLED=0 $(GO) run ./overload $(or $(ARGS),-time 3s)

# Measures how many computing goroutines cost a program its locks, beside etcd's client, in about eight
# minutes. ARGS=-quick is a smoke test; ARGS='-load web' shows one trial in detail.
.PHONY: bench-busy
bench-busy:
	cd bench && CGO_ENABLED=0 $(GO) run ./busy $(or $(ARGS),-time 4s)

# Measures the peak memory of nodes with 256 MiB of state, in two minutes.
bench-memory:
	cd bench && CGO_ENABLED=0 $(GO) run ./memory -rounds 1 $(ARGS)

# Measures the cost of each operation at three sizes, and marks those that grow, in about a minute.
# ARGS='-only semaphore' selects rows; ARGS=-write rewrites bench/results/growth.txt.
.PHONY: bench-growth
bench-growth:
	cd bench/growth && CGO_ENABLED=0 $(GO) test -timeout 30m -run '^TestGrowth$$' -full $(ARGS)

# For bench/web and the counters of bench/kv: Redis before 7.2 lacks WAITAOF.
.PHONY: bench-redis
bench-redis:
	@[ -x bin/redis/bin/redis-server ] || micromamba create -q -y -p "$$PWD/bin/redis" -c conda-forge 'redis-server=8' || \
		echo "Redis 8 could not be installed with micromamba: the benchmarks use the redis-server in PATH"

# For river in bench/jobs.
.PHONY: bench-postgres
bench-postgres:
	@[ -x bin/postgres/bin/postgres ] || micromamba create -q -y -p "$$PWD/bin/postgres" -c conda-forge 'postgresql=18' || \
		echo "PostgreSQL 18 could not be installed with micromamba: bench/jobs uses the one in /usr/lib/postgresql"
