package main

// table selects figures of one suite.
type table struct {
	name   string // of its markers
	suite  string
	rivals []string
	rows   []row
}

// row is one line of a table, or one line for each number of callers.
type row struct {
	label string
	// figure is the name in the output of the suite, without " c=N".
	figure  string
	callers []int
	// without is a rival that has no such figure.
	without string
}

// rivalNames maps the names in the output of the suites to those in the documents.
var rivalNames = map[string]string{
	"alone":      "kith alone",
	"baseline":   baselineName,
	"bare":       "the bare handler",
	"capacity":   "kith at its capacity",
	"celery":     "Celery",
	"dragonboat": "dragonboat",
	"etcd":       "etcd",
	"etcd-60s":   "etcd, TTL of 60 s",
	"grpc":       "gRPC",
	"hashicorp":  "hashicorp/raft",
	"libzmq":     "libzmq",
	"limit":      "the machine's limit",
	"memberlist": "memberlist",
	"nats":       "NATS",
	"plain":      "plain appends",
	"proxy":      "`httputil.ReverseProxy`",
	"puts":       "fenced puts",
	"request":    "`Request`",
	"ring":       "ring",
	"sound":      "kith with sound disks",
	"tcp":        "TCP",
	"three":      "three voters alone",
	"without":    "without kith",
	"zookeeper":  "ZooKeeper",

	"own-puts":       "kith's puts",
	"redis":          "Redis, durable",
	"redis-defaults": "Redis, defaults",
}

var (
	keyCallers   = []int{1, 16, 64, 256}
	lockCallers  = []int{1, 16, 64}
	callCallers  = []int{1, 16, 64}
	smallCallers = []int{1, 64, 512} // of small messages
	largeCallers = []int{1, 8}
)

// tables lists the tables of the documents.
var tables = []table{
	{"keys", "kv", []string{"etcd", "nats"}, []row{
		{label: "puts at the leader", figure: "puts leader", callers: keyCallers},
		{label: "puts at a follower", figure: "puts follower", callers: keyCallers},
		{label: "puts over HTTP", figure: "puts leader over HTTP", callers: keyCallers},
		{label: "linearizable reads at the leader", figure: "linearizable reads leader", callers: keyCallers, without: "nats"},
		{label: "linearizable reads at a follower", figure: "linearizable reads follower", callers: keyCallers, without: "nats"},
		{label: "linearizable reads over HTTP", figure: "linearizable reads leader over HTTP", callers: keyCallers, without: "nats"},
		{label: "local reads", figure: "local reads follower", callers: []int{64}},
		{label: "updates of one key", figure: "updates of one key", callers: []int{64}, without: "nats"},
	}},
	{"libraries", "kv", []string{"dragonboat", "hashicorp"}, []row{
		{label: "puts at the leader", figure: "puts leader", callers: keyCallers},
	}},
	{"one caller", "kv", []string{"limit"}, []row{
		{label: "puts of one caller", figure: "puts of one caller"},
	}},
	{"key costs", "kv", []string{"etcd", "nats"}, []row{
		{label: "leader killed to first write", figure: "leader killed to first write"},
		{label: "leader killed to first write over HTTP", figure: "leader killed to first write over HTTP"},
		{label: "change to 99 % of 1,000 watchers over HTTP", figure: watchersP99, without: "nats"},
		{label: "the same with a client for each watcher", figure: "change to 99 % of 1000 watchers with their own clients over HTTP", without: "nats"},
	}},
	{"counters", "counters", []string{"own-puts", "etcd", "redis", "redis-defaults"}, []row{
		{label: "adds to one key", figure: "adds to one key", callers: []int{64}},
	}},
	{"session keys", "counters", []string{"baseline"}, []row{
		{label: "heap of 100,000 keys like `session/SHA256` with a TTL", figure: "heap of 100000 session keys"},
	}},
	{"million puts", "million", []string{"baseline"}, []row{
		{label: millionPuts, figure: millionPuts, callers: []int{64}},
	}},
	{"million costs", "million", []string{"baseline"}, []row{
		{label: "CPU time of a collection with a million keys", figure: collectionCPU},
		{label: "memory of these keys in one node", figure: "memory per million keys in one server"},
		{label: "catch-up of an empty node", figure: "catch-up of an empty server with a million keys"},
		{label: putAllocations, figure: putAllocations},
	}},
	{"key CPU", "kv", []string{"etcd", "nats"}, []row{
		{label: "CPU time of 10,000 puts at the leader", figure: "CPU per 10k puts leader c=64"},
		{label: "CPU time of 10,000 puts at a follower", figure: "CPU per 10k puts follower c=64"},
		{label: "CPU time of 10,000 linearizable reads at the leader", figure: "CPU per 10k linearizable reads leader c=64", without: "nats"},
		{label: "CPU time of 10,000 linearizable reads at a follower", figure: "CPU per 10k linearizable reads follower c=64", without: "nats"},
	}},
	{"many clients", "kv", nil, []row{
		{label: "CPU time of a handover with 200 waiters", figure: "CPU of a handover with 200 waiters over HTTP"},
		{label: "CPU time of a handover with 2,000 waiters", figure: "CPU of a handover with 2000 waiters over HTTP"},
		{label: "CPU time of a handover, 2,000 waiters to 200", figure: handoverGrowth},
		{label: "memory for a write of 1 MB with 200 paused watchers", figure: watchersMemory},
	}},
	{"zones", "zones", []string{"etcd", "dragonboat", "limit"}, []row{
		{label: "put at the leader, p50", figure: "zones: put p50 at the leader"},
		{label: "put at the leader, p99", figure: "zones: put p99 at the leader"},
		{label: "put at a follower, p50", figure: "zones: put p50 at a follower"},
		{label: "put at a follower, p99", figure: "zones: put p99 at a follower"},
		{label: "read at the leader, p50", figure: "zones: read p50 at the leader"},
		{label: "read at the leader, p99", figure: "zones: read p99 at the leader"},
		{label: "read at a follower, p50", figure: "zones: read p50 at a follower"},
		{label: "read at a follower, p99", figure: "zones: read p99 at a follower"},
	}},
	{"slow disk", "zones", []string{"etcd", "sound"}, []row{
		{label: "put at a follower of a slow leader, p50", figure: slowDiskPut},
		{label: "read at a follower of a slow leader, p50", figure: slowDiskRead},
	}},
	{"idle", "zones", []string{"etcd"}, []row{
		{label: "idle CPU of three nodes", figure: "idle CPU of three nodes"},
	}},
	{"forwarded requests", "forward", []string{"proxy"}, []row{
		{label: "forwarded requests", figure: "forwarded requests", callers: []int{64}},
	}},
	{"local requests", "forward", []string{"bare"}, []row{
		{label: "local requests", figure: "local requests", callers: []int{64}},
	}},
	{"forwarding costs", "forward", nil, []row{
		{label: "failed or repeated POSTs in a rolling restart", figure: "failed or repeated POSTs in a rolling restart"},
		{label: "owner killed until its requests succeed again", figure: "owner killed to first request"},
		{label: "memory of an idle WebSocket on the node that forwards it", figure: "memory of a WebSocket at the entry"},
		{label: "the same on the owner, with its handler", figure: "memory of a WebSocket at the owner"},
	}},
	{"idle sockets", "forward", nil, []row{
		{label: "idle WebSockets through one node, while POSTs succeed", figure: "idle WebSockets through one node"},
	}},
	{"overloaded locks", "overload", []string{"etcd"}, []row{
		{label: "lock p99 beside bulk writes", figure: overloadedLock},
		{label: "the same over HTTP", figure: overloadedLock + overHTTP},
	}},
	{"bulk writes", "overload", []string{"etcd"}, []row{
		{label: "bulk writes meanwhile", figure: "bulk writes beside locks"},
		{label: "the same over HTTP", figure: "bulk writes beside locks over HTTP"},
	}},
	{"goodput", "overload", []string{"capacity"}, []row{
		{label: "goodput with retries at 5 times the capacity", figure: goodput},
		{label: "the same over HTTP", figure: goodput + overHTTP},
	}},
	{"listers", "overload", []string{"alone"}, []row{
		{label: "puts beside four listers", figure: listedPuts},
		{label: "the same over HTTP", figure: listedPuts + overHTTP},
		{label: "listings beside puts", figure: "listings beside puts"},
	}},
	{"overload memory", "overload", nil, []row{
		{label: "peak memory under overload", figure: "peak memory under overload"},
		{label: "the same over HTTP", figure: "peak memory under overload over HTTP"},
	}},
	{"locks", "lock", []string{"etcd", "zookeeper"}, []row{
		{label: "acquire and release, a lock for each caller", figure: "acquire+release own lock", callers: lockCallers},
		{label: "handovers of one lock", figure: "handovers of one lock", callers: []int{2, 16}},
	}},
	{"lock costs", "lock", []string{"etcd", "zookeeper"}, []row{
		{label: "holder killed to next grant", figure: "holder killed to next grant"},
		{label: "leader and holder killed to next grant", figure: "leader and holder killed to next grant"},
		{label: "idle CPU of three servers with 1,000 groups of 10", figure: "idle CPU of the three servers with 1000 groups of 10"},
		{label: "memory of these groups in one server", figure: "memory of 1000 groups of 10 in one server", without: "zookeeper"},
		{label: "one member leaves one of these groups", figure: "one leave with 1000 groups of 10"},
	}},
	{"busy programs", "busy", []string{"etcd", "etcd-60s"}, []row{
		{label: inRamp, figure: inRamp},
		{label: inStep, figure: inStep, without: "etcd-60s"},
	}},
	{"busy takeovers", "busy", []string{"etcd", "etcd-60s"}, []row{
		{label: "holder silent to next grant, without load", figure: "silent holder to next grant, without load"},
		{label: "TTL at the top of the ramp", figure: "TTL at the top of the ramp"},
	}},
	{"busy work", "busy", []string{"without"}, []row{
		{label: busyWork, figure: busyWork},
	}},
	{"fairness", "lock", []string{"etcd", "zookeeper"}, []row{
		{label: "grants, most to least, of 2 callers", figure: "grants per contender, most/least, c=2"},
		{label: "grants, most to least, of 16 callers", figure: "grants per contender, most/least, c=16"},
	}},
	{"silent failures", "lock", []string{"etcd"}, []row{
		{label: "holder silent to next grant", figure: holderSilent},
		{label: "leader and holder silent to next grant", figure: bothSilent},
	}},
	{"memory", "memory", nil, []row{
		{label: "peak memory", figure: "peak memory"},
		{label: "peak memory, divided by the state", figure: memoryFactor},
		{label: "peak memory after a catch-up, divided by the state", figure: catchUpFactor},
		{label: "peak memory with GOMEMLIMIT, after a catch-up", figure: limitedMemory},
		{label: "time to overwrite the state", figure: "time to overwrite the state"},
		{label: "the same with GOMEMLIMIT", figure: "time to overwrite the state with GOMEMLIMIT"},
	}},
	{"messages", "msg", []string{"libzmq", "nats", "grpc", "tcp"}, []row{
		{label: "requests", figure: "requests", callers: smallCallers},
		{label: "encrypted requests", figure: "encrypted requests", callers: smallCallers},
		{label: "requests of 1 MiB", figure: "requests of 1 MiB", callers: largeCallers},
		{label: "encrypted requests of 1 MiB", figure: "encrypted requests of 1 MiB", callers: largeCallers},
	}},
	{"medium messages", "msg", []string{"libzmq", "nats", "grpc", "tcp"}, []row{
		{label: "requests of 64 KiB", figure: "requests of 64 KiB", callers: largeCallers},
		{label: "encrypted requests of 64 KiB", figure: "encrypted requests of 64 KiB", callers: largeCallers},
	}},
	{"publications", "msg", []string{"nats"}, []row{
		{label: "publications to 8 subscribers", figure: "publications 1 to 8"},
		{label: "encrypted publications to 8 subscribers", figure: "encrypted publications 1 to 8"},
	}},
	{"message costs", "msg", nil, []row{
		{label: "peer killed until pending requests have failed", figure: "peer killed to requests under way failed"},
		{label: "peer stopped until pending requests have failed", figure: "peer stopped to requests under way failed"},
		{label: "idle CPU of a node with 100 peers", figure: "idle CPU of a node with 100 peers"},
		{label: "its memory per peer", figure: "memory per peer of a node with 100"},
		{label: "its threads", figure: "threads of a node with 100 peers"},
	}},
	{"calls through Redis", "call", []string{"celery"}, []row{
		{label: "calls through Redis", figure: "calls through Redis", callers: callCallers},
		{label: "the same with Cerbas's client", figure: "calls through Redis with Cerbas's client", callers: callCallers},
	}},
	{"direct calls", "call", []string{"nats"}, []row{
		{label: "direct calls", figure: "direct calls", callers: callCallers},
	}},
	{"gossip", "gossip", []string{"memberlist"}, []row{
		{label: "5 nodes know each other", figure: "all know all (median of 5), 5 nodes"},
		{label: "50 nodes know each other", figure: "all know all (median of 5), 50 nodes"},
		{label: "5 nodes know that one was killed", figure: "all know of one killed (median of 5), 5 nodes"},
		{label: "50 nodes know that one was killed", figure: "all know of one killed (median of 5), 50 nodes"},
		{label: "false alarms among 5 nodes", figure: "false positives at 5 % loss, 5 nodes"},
		{label: "false alarms among 50 nodes", figure: "false positives at 5 % loss, 50 nodes"},
	}},
	{"changes", "change", []string{"etcd"}, []row{
		{label: "failed writes in a rolling restart", figure: "failed writes in a rolling restart"},
		{label: "slowest write in a rolling restart", figure: "worst write in a rolling restart"},
		{label: "a new, empty server votes after", figure: "empty node to voter"},
		{label: "p99 of writes meanwhile", figure: "p99 of writes meanwhile"},
		{label: "an edit of the peers list reaches all nodes, p50", figure: editP50},
		{label: "the same, p99", figure: editP99},
	}},
	{"fleet", "fleet", []string{"three"}, []row{
		{label: "idle CPU per node", figure: "idle CPU per node"},
		{label: "idle CPU per voter", figure: "idle CPU per voter"},
		{label: "write at the leader, p50", figure: "write at the leader, p50"},
		{label: "write at a follower, p50", figure: "write at a follower, p50"},
		{label: "linearizable read at the leader, p50", figure: "linearizable read at the leader, p50"},
		{label: "linearizable read at a follower, p50", figure: "linearizable read at a follower, p50"},
		{label: "memory of an idle observer", figure: "memory of an idle observer"},
		{label: "descriptors of an idle observer", figure: "descriptors of an idle observer"},
		{label: "memory of an idle voter", figure: "memory of an idle voter"},
		{label: "descriptors of an idle voter", figure: "descriptors of an idle voter"},
		{label: "all observers, started at once, are ready after", figure: "all observers started at once are ready", without: "three"},
		{label: "observers that did not join, ended or lost their session", figure: "observers that did not join, ended or lost their session", without: "three"},
	}},
	{"fleet changes", "fleet", []string{"etcd"}, []row{
		{label: "a change reaches all observers, p50", figure: "a change reaches all observers, p50"},
		{label: "a change reaches all observers, p99", figure: "a change reaches all observers, p99"},
	}},
	{"shards", "shard", []string{"etcd", "ring"}, []row{
		{label: "owner killed until all its shards serve again", figure: "owner killed"},
		{label: "kill: failed calls", figure: "kill, failed calls"},
		{label: "pause: time with two owners", figure: "pause, time with two owners"},
		{label: "pause: time with no owner", figure: "pause, time with no owner"},
		{label: "pause: failed calls", figure: "pause, failed calls"},
		{label: "rolling restart: time with two owners", figure: "rolling restart, time with two owners"},
		{label: "rolling restart: time with no owner", figure: "rolling restart, time with no owner"},
		{label: "rolling restart: failed calls", figure: "rolling restart, failed calls"},
	}},
	{"shard moves", "shard", []string{"etcd", "ring"}, []row{
		{label: "kill: time with two owners", figure: "kill, time with two owners"},
		{label: "kill: time with no owner", figure: "kill, time with no owner"},
		{label: "kill: moves", figure: "kill, moves"},
		{label: "kill: spread", figure: "kill, spread"},
		{label: "pause: moves", figure: "pause, moves"},
		{label: "pause: spread", figure: "pause, spread"},
		{label: "join: time with two owners", figure: "join, time with two owners"},
		{label: "join: time with no owner", figure: "join, time with no owner"},
		{label: "join: failed calls", figure: "join, failed calls"},
		{label: "join: moves", figure: "join, moves"},
		{label: "join: spread", figure: "join, spread"},
		{label: "rolling restart: moves", figure: "rolling restart, moves"},
		{label: "rolling restart: spread", figure: "rolling restart, spread"},
	}},
	{"calls by key", "shard", []string{"request"}, []row{
		{label: "calls by key", figure: "calls by key", callers: []int{1, 64}},
	}},
	{"shard costs", "shard", nil, []row{
		{label: "memory of a worker", figure: "memory of a worker"},
		{label: "the same with ten times the shards", figure: "memory of a worker, ten times the shards"},
		{label: "factor between the two", figure: "memory of a worker, growth"},
		{label: "rebalancing after a join", figure: "rebalancing after a join"},
		{label: "the same with ten times the shards", figure: "rebalancing after a join, ten times the shards"},
		{label: "factor between the two", figure: "rebalancing after a join, growth"},
		{label: "idle CPU of six workers", figure: "idle CPU of six workers"},
		{label: "the same with ten times the shards", figure: "idle CPU of six workers, ten times the shards"},
		{label: "factor between the two", figure: "idle CPU of six workers, growth"},
	}},
	{"shards with state", "state", []string{"etcd"}, []row{
		{label: "owner killed until all its shards serve again with their state", figure: "takeover with state"},
		{label: "bad release: failed calls after the first 10 s", figure: lateFailures},
		{label: "bad release: failed calls from the start", figure: "bad release, failed calls"},
	}},
	{"appends", "state", []string{"puts"}, []row{
		{label: "appends to one journal", figure: "appends", callers: []int{64}},
		{label: "appends, a journal for each caller", figure: "appends on many shards", callers: []int{64}},
	}},
	{"requests with IDs", "state", []string{"plain"}, []row{
		{label: "appends with results and request IDs", figure: "appends with results and request IDs", callers: []int{64}},
	}},
	{"start", "start", nil, []row{
		{label: "start of a standalone node, p50", figure: "start of a node of one, p50"},
		{label: "resident memory of examples/replica", figure: "resident memory of examples/replica, a node of one"},
		{label: "size of its stripped binary", figure: "size of replica-stripped"},
		{label: "load of a peers file with 10,000 peers", figure: "load of a peers file with 10000 peers"},
	}},
}

const (
	editP50 = "edit of the peers list applied on all nodes, p50"
	editP99 = "edit of the peers list applied on all nodes, p99"

	overHTTP       = " over HTTP"
	overloadedLock = "lock p99 beside bulk writes"
	goodput        = "goodput with retries at 5 times the capacity"
	listedPuts     = "puts beside four listers"

	inRamp   = "goroutines survived in a ramp"
	inStep   = "goroutines survived in a step"
	busyWork = "work done by busy shards"

	slowDiskPut  = "slow leader disk: put p50 at a follower"
	slowDiskRead = "slow leader disk: read p50 at a follower"

	lateFailures = "bad release, failed calls after 10 s"

	holderSilent = "holder silent to next grant"
	bothSilent   = "leader and holder silent to next grant"

	memoryFactor  = "peak memory to state"
	catchUpFactor = "peak memory after a catch-up to state"
	limitedMemory = "peak memory after a catch-up with GOMEMLIMIT"

	millionPuts    = "puts among a million keys"
	collectionCPU  = "CPU of a collection with a million keys"
	putAllocations = "allocations of a put in three nodes"
	watchersP99    = "change to 99 % of 1000 watchers of its key over HTTP"
	watchersMemory = "memory of a write of 1 MB with 200 paused watchers over HTTP"
	handoverGrowth = "CPU of a handover, 2000 waiters to 200, over HTTP"
)

// target is a ratio that releases keep.
type target struct {
	rival string
	// figure is that of a row of the tables.
	figure  string
	callers []int
	// ratios has an element for each number of callers, or one if there are no callers.
	ratios []float64
}

var targets = []target{
	{"etcd", "puts leader", keyCallers, []float64{2, 5.5, 7, 8}},
	{"etcd", "puts follower", keyCallers, []float64{1.6, 3, 3.5, 4.5}},
	{"etcd", "puts leader over HTTP", []int{64}, []float64{2}},
	{"etcd", "linearizable reads leader", []int{64, 256}, []float64{8, 8}},
	{"etcd", "linearizable reads follower", []int{64, 256}, []float64{8, 8}},
	{"etcd", "linearizable reads leader over HTTP", []int{64}, []float64{1.6}},
	{"etcd", "updates of one key", []int{64}, []float64{10}},
	{"own-puts", "adds to one key", []int{64}, []float64{0.8}},
	{"etcd", "adds to one key", []int{64}, []float64{100}},
	{"dragonboat", "puts leader", []int{256}, []float64{1.15}},
	{"baseline", millionPuts, []int{64}, []float64{1.3}},
	{"baseline", collectionCPU, nil, []float64{1.5}},
	{"etcd", "zones: put p99 at the leader", nil, []float64{1.1}},
	{"etcd", "zones: read p99 at the leader", nil, []float64{1.3}},
	{"etcd", "zones: read p99 at a follower", nil, []float64{1.3}},
	{"etcd", "zones: read p50 at a follower", nil, []float64{2.7}},
	{"dragonboat", "zones: read p50 at a follower", nil, []float64{1.7}},
	{"etcd", "idle CPU of three nodes", nil, []float64{1}},
	{"etcd", slowDiskPut, nil, []float64{5}},
	{"etcd", slowDiskRead, nil, []float64{5}},
	{"etcd", overloadedLock, nil, []float64{5}},
	{"etcd", inRamp, nil, []float64{2}},
	{"etcd", inStep, nil, []float64{0.6}},
	{"without", busyWork, nil, []float64{0.9}},
	{"capacity", goodput, nil, []float64{0.8}},
	{"alone", listedPuts, nil, []float64{0.4}},
	{"etcd", "acquire+release own lock", lockCallers, []float64{2, 4, 7}},
	{"etcd", watchersP99, nil, []float64{0.8}},
	{"etcd", editP50, nil, []float64{0.2}},
	{"etcd", "a change reaches all observers, p99", nil, []float64{0.5}},
	{"three", "idle CPU per node", nil, []float64{1}},
	{"three", "write at the leader, p50", nil, []float64{0.33}},
	{"three", "linearizable read at the leader, p50", nil, []float64{0.5}},
	{"three", "memory of an idle observer", nil, []float64{0.67}},
	{"three", "descriptors of an idle observer", nil, []float64{0.5}},
	{"zookeeper", "handovers of one lock", []int{2, 16}, []float64{3, 3}},
	{"nats", "requests", smallCallers, []float64{1.3, 3, 3}},
	{"grpc", "requests", smallCallers, []float64{0.8, 2.5, 4}},
	{"etcd", "owner killed", nil, []float64{20}},
	{"ring", "owner killed", nil, []float64{20}},
	{"request", "calls by key", []int{1, 64}, []float64{0.8, 0.8}},
	{"etcd", "takeover with state", nil, []float64{10}},
	{"puts", "appends", []int{64}, []float64{0.8}},
	{"puts", "appends on many shards", []int{64}, []float64{0.8}},
	{"plain", "appends with results and request IDs", []int{64}, []float64{0.7}},
	{"proxy", "forwarded requests", []int{64}, []float64{0.8}},
	{"bare", "local requests", []int{64}, []float64{0.9}},
	{"celery", "calls through Redis", callCallers, []float64{5, 5, 5}},
}

// goals are ratios that no release has reached in full.
var goals = []target{
	{"etcd", holderSilent, nil, []float64{1.2}},
	{"etcd", bothSilent, nil, []float64{1.5}},
	{"etcd", inRamp, nil, []float64{8}},
	{"etcd", inStep, nil, []float64{1}},
	{"without", busyWork, nil, []float64{0.98}},
	{"dragonboat", "puts leader", keyCallers, []float64{3, 3, 2.5, 2}},
	{"limit", "zones: put p99 at the leader", nil, []float64{0.8}},
	{"limit", "zones: read p99 at the leader", nil, []float64{0.8}},
	{"etcd", "zones: read p99 at a follower", nil, []float64{2.5}},
	{"etcd", "zones: read p50 at a follower", nil, []float64{3.5}},
	{"dragonboat", "zones: read p50 at a follower", nil, []float64{2}},
	{"etcd", "idle CPU of three nodes", nil, []float64{2}},
	{"limit", "puts of one caller", nil, []float64{0.3}},
	{"etcd", watchersP99, nil, []float64{1}},
	{"etcd", "updates of one key", []int{64}, []float64{50}},
	{"own-puts", "adds to one key", []int{64}, []float64{1}},
	{"etcd", "adds to one key", []int{64}, []float64{400}},
	{"redis", "adds to one key", []int{64}, []float64{2}},
	{"baseline", "heap of 100000 session keys", nil, []float64{0.91}},
}

// ceiling is a value that a figure of kith stays below in all releases.
type ceiling struct {
	figure string // that of a row of the tables
	limit  figure
}

var ceilings = []ceiling{
	{putAllocations, figure{value: 26}},
	{handoverGrowth, figure{value: 2}},
	{watchersMemory, figure{value: 40, unit: "MiB"}},
	{lateFailures, figure{value: 1}},
	{"owner killed to first request", figure{value: 200, unit: "ms"}},
	{memoryFactor, figure{value: 2.5}},
	// The sizing rule, for 256 MiB of state.
	{catchUpFactor, figure{value: 3.25}},
	{limitedMemory, figure{value: 448, unit: "MiB"}},
}
