package main

// table selects figures of one suite.
type table struct {
	name   string // of its markers; "" if it is secondary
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
	"asynq":      "asynq",
	"baseline":   baselineName,
	"binary":     "binary head",
	"bare":       "the bare handler",
	"capacity":   "kith at its capacity",
	"celery":     "Celery",
	"centrifuge": "centrifuge",
	"dragonboat": "dragonboat",
	"etcd":       "etcd",
	"etcd-60s":   "etcd, TTL of 60 s",
	"follower":   "kith at a follower",
	"grpc":       "gRPC",
	"hashicorp":  "hashicorp/raft",
	"libzmq":     "libzmq",
	"limit":      "the machine's limit",
	"memberlist": "memberlist",
	"nats":       "NATS",
	"plain":      "plain appends",
	"proxy":      "`httputil.ReverseProxy`",
	"pubsub":     "Redis's pub/sub",
	"puts":       "fenced puts",
	"request":    "`Request`",
	"ring":       "ring",
	"river":      "river",
	"same-keys":  "puts of the same keys",
	"sound":      "kith with sound disks",
	"tcp":        "TCP",
	"three":      "three voters alone",
	"without":    "without kith",
	"zookeeper":  "ZooKeeper",

	"bare-binary":    "head, no envelope",
	"nats-defaults":  "NATS, defaults",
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
	jobSlots     = []int{1, 16, 256}
)

// These rows are in two tables each, because four rivals are too many for one.
var (
	jobRates = []row{
		{label: emptyJobs, figure: emptyJobs, callers: jobSlots},
		{label: "jobs of 10 ms", figure: "jobs of 10 ms", callers: []int{16, 256}},
		{label: "`Add`", figure: "adds", callers: []int{64}},
	}
	jobDelays = []row{
		{label: "from `Add` to the start, p50", figure: "add to start, p50"},
		{label: "p99", figure: "add to start, p99"},
	}
)

// tables lists the tables of the documents.
var tables = []table{
	{"keys", "kv", []string{"etcd", "nats"}, []row{
		{label: "puts at the leader", figure: "puts leader", callers: []int{1, 64}},
		{label: "puts at a follower", figure: "puts follower", callers: []int{64}},
		{label: "puts over HTTP", figure: "puts leader over HTTP", callers: []int{64}},
		{label: "linearizable reads at the leader", figure: "linearizable reads leader", callers: []int{64}, without: "nats"},
		{label: "linearizable reads over HTTP", figure: "linearizable reads leader over HTTP", callers: []int{64}, without: "nats"},
	}},
	{"key costs", "kv", []string{"etcd", "nats"}, []row{
		{label: "leader killed to first write", figure: "leader killed to first write"},
		{label: "a change reaches 99 % of 1,000 HTTP watchers", figure: watchersP99, without: "nats"},
	}},
	{"bulk", "bulk", []string{"etcd"}, []row{
		{label: "list of 1,000 values of 128 bytes", figure: "list of 1000 keys over HTTP"},
		{label: "list of one value of 1 MB", figure: "list of 1 MB over HTTP"},
		{label: "get of 1 MB", figure: "get of 1 MB over HTTP"},
		{label: "set of 1 MB", figure: "set of 1 MB over HTTP"},
		{label: "transaction of 1 MB", figure: "transaction of 1 MB over HTTP"},
	}},
	{"counters", "counters", []string{"redis", "redis-defaults"}, []row{
		{label: "adds to one key", figure: "adds to one key", callers: []int{64}},
	}},
	{"web", "web", []string{"redis", "redis-defaults"}, []row{
		{label: "calls that a rate limit allows", figure: allowedCalls, callers: []int{64}},
		{label: "calls that it refuses, in a flood", figure: refusedCalls, callers: []int{64}, without: "redis"},
		{label: sessionLoads, figure: sessionLoads, callers: []int{64}, without: "redis"},
		{label: "the same with `IdleTimeout`, which writes", figure: sessionWrites, callers: []int{64}},
		{label: "the same with `TouchAfter` in kith", figure: sessionTouches, callers: []int{64}},
	}},
	{"web costs", "web-memory", []string{"redis-defaults"}, []row{
		{label: "each further client", figure: "memory of each further client"},
		{label: "each further session", figure: "memory of each further session"},
		{label: "fixed part, with clients", figure: "memory of clients, fixed part", without: "redis-defaults"},
		{label: "fixed part, with sessions", figure: "memory of sessions, fixed part", without: "redis-defaults"},
	}},
	{"live", "live", []string{"pubsub", "centrifuge"}, []row{
		{label: "one topic, 10,000 streams", figure: liveToMany + ", CPU"},
		{label: "a topic for each stream, 32 publishers", figure: liveFromMany + ", CPU"},
	}},
	{"million", "shuffled", nil, []row{
		{label: "CPU time of a collection", figure: collectionCPU + inRandomOrder},
		{label: "memory of a node", figure: millionMemory + inRandomOrder},
	}},
	{"locks", "lock", []string{"etcd", "zookeeper"}, []row{
		{label: "acquire and release, separate locks", figure: "acquire+release own lock", callers: []int{64}},
		{label: "handovers of one lock", figure: "handovers of one lock", callers: []int{16}},
	}},
	{"lock costs", "lock", []string{"etcd", "zookeeper"}, []row{
		{label: "holder killed to next grant", figure: "holder killed to next grant"},
	}},
	{"silent failures", "lock", []string{"etcd"}, []row{
		{label: "holder silent to next grant", figure: holderSilent},
		{label: "the same with the leader", figure: bothSilent},
	}},
	{"zones", "zones", []string{"etcd", "dragonboat"}, []row{
		{label: "put at the leader, p99", figure: "zones: put p99 at the leader"},
		{label: "read at the leader, p99", figure: "zones: read p99 at the leader"},
	}},
	{"busy programs", "busy", []string{"etcd", "etcd-60s"}, []row{
		{label: inRamp, figure: inRamp},
		{label: inStep, figure: inStep, without: "etcd-60s"},
	}},
	{"memory", "memory", nil, []row{
		{label: "peak memory", figure: "peak memory"},
		{label: "with `GOMEMLIMIT`, after a catch-up", figure: limitedMemory},
	}},
	{"messages", "msg", []string{"libzmq", "nats", "grpc"}, []row{
		{label: "requests", figure: "requests", callers: []int{1, 64}},
		{label: "encrypted requests", figure: "encrypted requests", callers: []int{64}},
	}},
	{"leader calls", "leader", []string{"nats"}, []row{
		{label: "calls to a group's leader", figure: "calls to the leader", callers: []int{1, 64}},
	}},
	{"subscribers", "sockets", []string{"binary", "libzmq"}, []row{
		{label: "publications to eight sockets", figure: subPublications},
		{label: "the same, encrypted", figure: "encrypted " + subPublications},
	}},
	{"dealers", "sockets", []string{"binary", "bare-binary"}, []row{
		{label: "requests", figure: dealerRequests, callers: []int{1, 64}},
		{label: "encrypted requests", figure: "encrypted " + dealerRequests, callers: []int{1, 64}},
	}},
	{"fleet", "fleet", []string{"etcd"}, []row{
		{label: "a change reaches all, p99", figure: "a change reaches all observers, p99"},
	}},
	{"shards", "shard", []string{"etcd", "ring"}, []row{
		{label: "owner killed until its shards serve again", figure: "owner killed"},
		{label: "owner paused: time with no owner", figure: "pause, time with no owner"},
		{label: "owner paused: time with two owners", figure: "pause, time with two owners"},
	}},
	{"forwarded requests", "forward", []string{"proxy"}, []row{
		{label: "forwarded requests", figure: "forwarded requests", callers: []int{64}},
	}},
	{"jobs", "jobs", []string{"nats", "river"}, jobRates},
	{"job delays", "jobs", []string{"nats", "river"}, jobDelays},
	{"job kills", "jobs-kills", []string{"nats", "river", "asynq"}, []row{
		{label: "worker killed until its job runs again", figure: "worker killed to next run"},
	}},

	// These are in bench/README.md.
	{"jobs without syncs", "jobs", []string{"nats-defaults", "asynq"}, jobRates},
	{"job delays without syncs", "jobs", []string{"nats-defaults", "asynq"}, jobDelays},
	{"job transactions", "jobs", nil, []row{
		{label: "empty jobs, 1 slot", figure: perJob + "empty jobs c=1"},
		{label: "empty jobs, 256 slots", figure: perJob + "empty jobs c=256"},
		{label: "jobs of 10 ms, 16 slots", figure: perJob + "jobs of 10 ms c=16"},
		{label: "jobs with a write in `Job.Txn`, 16 slots", figure: writingJobs},
	}},
	{"job restarts", "jobs-kills", nil, []row{
		{label: "worker killed and restarted, until its job runs again", figure: "worker killed and restarted to next run"},
	}},
	{"libraries", "kv", []string{"dragonboat", "hashicorp"}, []row{
		{label: "puts at the leader", figure: "puts leader", callers: []int{16, 256}},
	}},
	{"appends", "appends", []string{"puts", "same-keys"}, []row{
		{label: "appends on many shards", figure: "appends on many shards", callers: []int{64}},
	}},
	{"floods", "web", nil, []row{
		{label: "log entries per call, flood of one client", figure: floodOfOne},
		{label: "the same, flood of new clients", figure: floodOfMany},
	}},
	{"live details", "live", []string{"pubsub", "centrifuge"}, []row{
		{label: "one topic, 1,000 streams: CPU time", figure: liveToFew + ", CPU"},
		{label: "delay, p50", figure: liveToFew + ", p50"},
		{label: "delay, p99", figure: liveToFew + ", p99"},
		{label: "one topic, 10,000 streams: CPU time", figure: liveToMany + ", CPU"},
		{label: "delay, p50", figure: liveToMany + ", p50"},
		{label: "delay, p99", figure: liveToMany + ", p99"},
		{label: "a topic each, 32 publishers: CPU time", figure: liveFromMany + ", CPU"},
		{label: "delay, p50", figure: liveFromMany + ", p50"},
		{label: "delay, p99", figure: liveFromMany + ", p99"},
		{label: "a topic each, one publisher: CPU time", figure: liveFromOne + ", CPU"},
		{label: "delay, p50", figure: liveFromOne + ", p50"},
		{label: "delay, p99", figure: liveFromOne + ", p99"},
		{label: "lost deliveries, in all cases", figure: "live, lost"},
		{label: "memory of an idle stream", figure: liveMemory},
		{label: "memory of 10,000 streams, divided by 1,000", figure: "live, memory of ten times the streams, growth"},
	}},
	{"overload", "overload", []string{"etcd"}, []row{
		{label: "acquire and release, p99", figure: overloadedLock},
	}},
	{"slow disk", "zones", []string{"etcd"}, []row{
		{label: "put at a follower, p50", figure: slowDiskPut},
		{label: "read at a follower, p50", figure: slowDiskRead},
	}},
	{"starts and stops", "change", []string{"etcd"}, []row{
		{label: "first write of a new cluster", figure: newCluster},
		{label: "first write after all servers have restarted", figure: restartAll},
		{label: "stop of a follower", figure: stopFollower},
		{label: "stop of the leader", figure: "stop of an idle leader"},
		{label: "stop of all servers at once", figure: "stop of all servers at once"},
		{label: "stop of an observer", figure: stopObserver, without: "etcd"},
	}},
	{"crashes", "change", []string{"memberlist"}, []row{
		{label: "the other members drop a killed server", figure: killedMember},
	}},
	{"changes", "change", []string{"etcd"}, []row{
		{label: "failed writes in a rolling restart", figure: "failed writes in a rolling restart"},
		{label: "slowest write in a rolling restart", figure: "worst write in a rolling restart"},
		{label: "a new, empty server votes after", figure: "empty node to voter"},
		{label: "an edit of the peers list reaches all nodes, p50", figure: editP50},
	}},
	{"idle", "zones", []string{"etcd"}, []row{
		{label: "idle CPU of three nodes", figure: "idle CPU of three nodes"},
	}},
	{"start", "start", nil, []row{
		{label: "start of a standalone node, p50", figure: "start of a node of one, p50"},
		{label: "resident memory of examples/replica, with its API", figure: "resident memory of examples/replica, a node of one"},
		{label: "size of its stripped binary", figure: "size of replica-stripped"},
		{label: "load of a peers file with 10,000 peers", figure: "load of a peers file with 10000 peers"},
	}},
}

const (
	editP50 = "edit of the peers list applied on all nodes, p50"
	editP99 = "edit of the peers list applied on all nodes, p99"

	newCluster   = "new cluster to first write"
	restartAll   = "restart of all servers to first write"
	stopFollower = "stop of an idle follower"
	stopObserver = "stop of an idle observer"
	killedMember = "killed server dropped from the members"

	emptyJobs   = "empty jobs"
	perJob      = "transactions per job, "
	writingJobs = perJob + "jobs with a write c=16"

	dealerRequests  = "DEALER requests"
	subPublications = "SUB publications 1 to 8"

	overHTTP       = " over HTTP"
	overloadedLock = "lock p99 beside bulk writes"
	goodput        = "goodput with retries at 5 times the capacity"
	listedPuts     = "puts beside four listers"

	allowedCalls   = "allowed calls"
	refusedCalls   = "refused calls"
	sessionLoads   = "requests that load a session"
	sessionWrites  = "requests with IdleTimeout"
	sessionTouches = "requests with IdleTimeout and TouchAfter"
	floodOfOne     = "log entries per call in a flood of one client"
	floodOfMany    = "log entries per call in a flood of new clients"
	clientsGrowth  = "memory of ten times the clients, growth"
	sessionsGrowth = "memory of ten times the sessions, growth"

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

	liveToFew    = "live, one topic, 1000 streams"
	liveToMany   = "live, one topic, 10000 streams"
	liveFromMany = "live, a topic each, 32 publishers"
	liveFromOne  = "live, a topic each, 1 publisher"
	liveMemory   = "live, memory of an idle stream"

	millionPuts    = "puts among a million keys"
	collectionCPU  = "CPU of a collection with a million keys"
	millionMemory  = "memory per million keys in one server"
	inRandomOrder  = ", written in random order"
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
	{"redis-defaults", refusedCalls, []int{64}, []float64{10}},
	{"redis", allowedCalls, []int{64}, []float64{2}},
	{"redis-defaults", sessionLoads, []int{64}, []float64{1}},
	{"redis-defaults", sessionTouches, []int{64}, []float64{1.2}},
	{"centrifuge", liveToFew + ", CPU", nil, []float64{1}},
	{"centrifuge", liveToMany + ", CPU", nil, []float64{1}},
	{"pubsub", liveFromMany + ", CPU", nil, []float64{0.5}},
	{"pubsub", liveMemory, nil, []float64{0.91}},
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
	{"etcd", newCluster, nil, []float64{2}},
	{"etcd", restartAll, nil, []float64{2}},
	{"memberlist", killedMember, nil, []float64{50}},
	{"etcd", "a change reaches all observers, p99", nil, []float64{0.5}},
	{"three", "idle CPU per node", nil, []float64{1}},
	{"three", "write at the leader, p50", nil, []float64{0.33}},
	{"three", "linearizable read at the leader, p50", nil, []float64{0.5}},
	{"three", "memory of an idle observer", nil, []float64{0.67}},
	{"three", "descriptors of an idle observer", nil, []float64{0.5}},
	{"zookeeper", "handovers of one lock", []int{2, 16}, []float64{3, 3}},
	{"nats", "requests", smallCallers, []float64{1.3, 3, 3}},
	{"grpc", "requests", smallCallers, []float64{0.8, 2.5, 4}},
	{"binary", dealerRequests, []int{1, 64}, []float64{0.9, 0.9}},
	{"binary", subPublications, nil, []float64{0.9}},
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
	{"etcd", stopFollower, nil, []float64{2}},
	{"etcd", "empty node to voter", nil, []float64{1}},
	{"limit", "puts of one caller", nil, []float64{0.3}},
	{"etcd", watchersP99, nil, []float64{1}},
	{"etcd", "updates of one key", []int{64}, []float64{50}},
	{"own-puts", "adds to one key", []int{64}, []float64{1}},
	{"etcd", "adds to one key", []int{64}, []float64{400}},
	{"redis", "adds to one key", []int{64}, []float64{2}},
	{"baseline", "heap of 100000 session keys", nil, []float64{0.91}},
	{"nats", emptyJobs, jobSlots, []float64{2, 2, 2}},
	{"nats-defaults", emptyJobs, jobSlots, []float64{1, 1, 1}},
	{"river", emptyJobs, jobSlots, []float64{2, 2, 2}},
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
	{writingJobs, figure{value: 1.2}},
	{floodOfOne, figure{value: 0.02}},
	{floodOfMany, figure{value: 0.02}},
	// Ten times as many cost ten times as much; tables that double in size add a little.
	{clientsGrowth, figure{value: 11}},
	{sessionsGrowth, figure{value: 11}},
	{lateFailures, figure{value: 1}},
	{killedMember, figure{value: 50, unit: "ms"}},
	{stopFollower, figure{value: 200, unit: "ms"}}, // 100 ms for the HTTP API, and 100 for Leave
	{stopObserver, figure{value: 100, unit: "ms"}},
	{"owner killed to first request", figure{value: 200, unit: "ms"}},
	{memoryFactor, figure{value: 2.5}},
	// The sizing rule, for 256 MiB of state.
	{catchUpFactor, figure{value: 3.25}},
	{limitedMemory, figure{value: 448, unit: "MiB"}},
}
