package rules

// layers lists the packages of this module that each package may import beside the leaves. Every
// package must be listed. ARCHITECTURE.md describes them.
var layers = map[string][]string{
	// Public packages.
	".": {
		"group", "internal/node/doctor", "internal/mutation", "internal/net/link", "internal/net/secret",
		"internal/node/broadcast", "internal/api/detach", "internal/node/endpoint", "internal/node/gossip",
		"internal/node/host", "internal/node/messaging", "internal/node/peerlist",
		"internal/node/autobackup", "internal/node/startlist", "internal/node/upkeep",
		"internal/node/services", "service",
		"internal/timeline", "internal/outcome", "internal/raft/queue",
		"internal/node/raftnode", "internal/raft/remote", "internal/raft/replica",
		"internal/raft/state", "internal/raft/state/statepb", "internal/storage/recovery", "kv",
		"lock", "membership", "peers", "shard", "transport", "transport/zmtp",
	},
	"client": {
		"internal/net/certfile",
		"internal/net/secret",
		"internal/api/httpwire", "internal/boottime", "internal/outcome", "internal/raft/queue",
		"kv", "lock", "peers", "service", "transport",
		"internal/api/journal",
	},
	"clusterkey": {"internal/storage/textfile"},
	"cron": {
		"group", "internal/filewatch", "internal/api/detach", "internal/outcome", "kv", "transport",
	},
	"gateway/redis": {"transport"},
	"gateway/unixsocket": {
		"internal/filewatch", "internal/net/acomm", "internal/outcome", "internal/storage/safefile",
		"transport",
	},
	"group": {
		"internal/outcome", "internal/raft/queue", "internal/raft/replica", "internal/raft/state",
		"internal/raft/state/statepb",
	},
	"httpapi": {
		"internal/net/certfile",
		".", "client", "internal/node/doctor", "internal/mutation", "internal/net/connlimit", "internal/api/httpwire",
		"internal/api/proxy", "internal/node/gossip", "internal/timeline", "internal/outcome",
		"internal/raft/queue", "internal/raft/remote", "internal/raft/replica",
		"internal/raft/state", "internal/raft/state/statepb", "kv", "lock", "membership", "metrics",
		"peers", "transport",
		"internal/filewatch", "internal/net/secret", "internal/storage/apidir", "shard",
		"internal/node/services", "internal/registration", "service",
	},
	"kithtest": {
		".", "internal/node/host", "internal/testutil/bubble", "internal/testutil/ports", "kithtest/memdisk",
		"kithtest/memnet", "membership", "peers", "transport", "transport/inproc", "transport/zmtp",
	},
	"kithtest/memdisk": {"internal/storage/disk"},
	"kithtest/memnet":  {},
	"kithtype":         {},
	"kv": {
		"internal/outcome", "internal/raft/replica", "internal/raft/state",
		"internal/raft/state/statepb",
	},
	"lock": {
		"internal/outcome", "internal/raft/queue", "internal/raft/state",
		"internal/raft/state/statepb",
	},
	"membership": {},
	"metrics":    {".", "membership", "shard", "transport"},
	"peers":      {"internal/filewatch", "internal/storage/safefile"},
	"service":    {"internal/outcome", "internal/registration"},
	"shard": {
		"internal/mutation", "internal/timeline", "internal/outcome", "internal/raft/queue",
		"internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb", "transport",
		"internal/api/journal", "kv",
	},
	"transport":                  {"internal/outcome"},
	"transport/enginetest":       {},
	"transport/inproc":           {"transport", "transport/internal/events"},
	"transport/internal/events":  {"transport"},
	"transport/internal/peering": {"transport", "transport/internal/events"},
	"transport/transporttest": {
		"internal/outcome", "internal/testutil/bubble", "transport",
	},
	"transport/zmq": {
		"transport", "transport/internal/peering", "transport/zmtp",
	},
	"transport/zmtp": {
		"internal/net/connlimit", "transport", "transport/internal/peering",
	},

	// This process as a node.
	"internal/node/autobackup": {
		"internal/raft/replica", "internal/raft/state", "internal/storage/backups",
		"internal/storage/recovery", "internal/storage/safefile", "kv", "lock",
	},
	"internal/boottime":       {},
	"internal/node/broadcast": {"internal/node/messaging", "membership", "transport"},
	"internal/api/detach":     {"internal/outcome", "internal/raft/replica", "kv", "transport"},
	"internal/node/endpoint": {
		"internal/net/connlimit", "internal/net/link", "internal/net/secret",
		"internal/node/host", "internal/node/peerlist",
		"internal/storage/disk", "internal/storage/migrate", "internal/storage/safefile",
		"internal/storage/statedir", "membership", "peers",
	},
	"internal/node/gossip": {
		"internal/net/link", "internal/timeline", "membership", "peers",
	},
	"internal/node/host": {
		"internal/net/link", "internal/boottime", "internal/storage/disk", "transport",
		"transport/zmtp",
	},
	"internal/node/messaging": {
		"internal/net/link",
		"internal/node/endpoint", "internal/node/gossip", "internal/node/peerlist", "internal/outcome",
		"internal/node/raftnode", "membership", "peers", "transport", "transport/zmtp",
	},
	"internal/node/peerlist": {
		"internal/mutation", "internal/storage/disk", "internal/storage/safefile",
		"internal/storage/statedir", "peers",
	},
	"internal/node/services": {
		"group", "internal/outcome", "internal/raft/queue", "internal/raft/replica", "internal/raft/state",
		"internal/raft/state/statepb", "internal/registration", "service",
	},
	"internal/node/startlist": {"internal/node/endpoint", "internal/node/peerlist", "peers"},
	"internal/timeline":       {},
	"internal/node/upkeep": {
		"internal/node/doctor", "internal/net/link", "internal/node/endpoint", "internal/node/gossip",
		"internal/node/messaging", "internal/node/peerlist", "internal/timeline",
		"internal/node/raftnode", "internal/storage/disk", "membership", "peers",
	},

	// The replicated state.
	"internal/raft/bootstrap": {"internal/storage/disk"},
	"internal/raft/consensus": {
		"internal/mutation", "internal/net/link", "internal/timeline", "internal/outcome",
		"internal/raft/state", "internal/raft/state/statepb", "internal/storage/disk",
		"internal/storage/snapshot", "internal/storage/wal",
		"internal/raft/consensus/describe", "internal/raft/consensus/notify",
		"internal/raft/consensus/planner", "internal/raft/consensus/proposal",
	},
	"internal/raft/consensus/describe": {
		"internal/timeline", "internal/raft/state", "internal/raft/state/statepb",
	},
	"internal/raft/consensus/notify": {"internal/raft/state"},
	"internal/raft/consensus/planner": {
		"internal/mutation", "internal/raft/state", "internal/raft/state/statepb",
	},
	"internal/raft/consensus/proposal": {
		"internal/outcome", "internal/raft/state", "internal/raft/state/statepb",
	},
	"internal/raft/queue": {
		"internal/mutation", "internal/outcome", "internal/raft/replica", "internal/raft/state",
		"internal/raft/state/statepb",
	},
	"internal/node/raftnode": {
		"internal/net/link", "internal/node/peerlist", "internal/timeline", "internal/outcome",
		"internal/raft/bootstrap", "internal/raft/consensus", "internal/raft/replica",
		"internal/raft/state", "internal/raft/state/statepb", "internal/storage/disk", "peers",
	},
	"internal/raft/remote": {
		"internal/mutation", "internal/outcome", "internal/raft/consensus", "internal/raft/queue",
		"internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb",
	},
	"internal/raft/replica": {
		"internal/outcome", "internal/raft/state", "internal/raft/state/statepb",
	},
	"internal/raft/state":         {"internal/mutation", "internal/raft/state/statepb"},
	"internal/raft/state/statepb": {},

	// Files.
	"internal/storage/apidir": {
		"internal/storage/disk", "internal/storage/safefile", "internal/storage/statedir",
	},
	"internal/storage/backups": {},
	"internal/storage/disk":    {},
	"internal/storage/migrate": {
		"internal/raft/bootstrap", "internal/raft/consensus", "internal/raft/state",
		"internal/raft/state/statepb", "internal/storage/disk", "internal/storage/snapshot",
		"internal/storage/wal",
	},
	"internal/storage/recovery": {
		"internal/node/peerlist", "internal/raft/bootstrap", "internal/raft/consensus",
		"internal/node/raftnode", "internal/raft/state", "internal/storage/disk",
		"internal/storage/migrate", "internal/storage/safefile",
	},
	"internal/storage/safefile":            {},
	"internal/storage/snapshot":            {"internal/storage/disk"},
	"internal/storage/statedir":            {"internal/net/secret", "internal/storage/disk"},
	"internal/storage/textfile":            {},
	"internal/storage/textfile/savedforms": {},
	"internal/storage/wal":                 {"internal/mutation", "internal/storage/disk"},

	// Connections.
	"internal/net/acomm":     {"internal/storage/safefile"},
	"internal/net/certfile":  {"internal/net/secret"},
	"internal/net/connlimit": {},
	"internal/api/httpwire": {
		"internal/outcome", "internal/raft/queue", "internal/raft/state", "kv", "lock", "shard",
		"transport",
	},
	"internal/net/link":   {"internal/mutation", "internal/net/connlimit"},
	"internal/api/proxy":  {"internal/api/httpwire"},
	"internal/net/secret": {"internal/storage/safefile"},

	// Other internal packages.
	"internal/node/doctor": {
		"internal/net/link", "internal/net/secret", "internal/node/gossip", "internal/node/host",
		"internal/raft/consensus", "internal/storage/statedir", "membership", "peers", "shard",
	},
	"internal/drain":       {},
	"internal/filewatch":   {},
	"internal/flagvalue":   {},
	"internal/jsonarray":   {},
	"internal/logqueue":    {},
	"internal/api/journal": {"internal/mutation", "internal/outcome", "kv"},
	"internal/outcome":     {},
	"internal/phrase":      {},
	"internal/redact":      {"internal/storage/textfile"},
	"internal/retry":       {"internal/wakeup"},
	"internal/supervise":   {"internal/boottime"},
	"internal/wakeup":      {},

	"internal/registration": {},

	// The command and the examples.
	"cmd/kith": {
		"internal/flagvalue", "internal/net/certfile", "internal/node/host",
		"client", "internal/outcome", "internal/registration", "internal/storage/apidir", "service", "shard",
		".", "cron", "gateway/redis", "gateway/unixsocket", "httpapi", "internal/node/doctor",
		"internal/filewatch", "internal/net/connlimit", "internal/api/httpwire", "internal/net/secret",
		"internal/storage/disk", "internal/storage/recovery", "internal/storage/safefile",
		"internal/storage/statedir", "internal/supervise", "kv", "membership", "peers", "transport",
	},
	"examples/cerbas":    {".", "gateway/redis", "transport"},
	"examples/config":    {".", "kv"},
	"examples/cron-once": {".", "cron", "transport"},
	"examples/demo": {
		".", "client", "cron", "group", "httpapi", "kv", "membership", "peers", "shard", "transport",
	},
	"examples/failover":      {".", "group"},
	"examples/fenced-writer": {".", "lock"},
	"examples/fleet":         {".", "group", "httpapi"},
	"examples/internal/replicas": {
		"internal/testutil/leak", "internal/testutil/ports", "internal/testutil/wait", "peers",
	},
	"examples/replica":    {"."},
	"examples/shards":     {".", "shard", "transport"},
	"examples/three-of-n": {".", "group"},
	"examples/timers":     {".", "shard", "transport"},

	// Tests and their helpers.
	"internal/mutation":        {},
	"internal/rules":           {},
	"internal/testutil/bubble": {},
	"internal/testutil/certs":  {},
	"internal/testutil/leak":   {},
	"internal/testutil/long":   {},
	"internal/testutil/need":   {},
	"internal/testutil/ports":  {},
	"internal/testutil/replicatest": {
		"group", "internal/outcome", "internal/raft/queue", "internal/raft/replica",
		"internal/raft/state", "internal/raft/state/statepb", "kv", "lock",
	},
	"internal/testutil/wait": {},
	"tests/check":            {"internal/outcome", "kv"},
	"tests/cluster":          {},
	"tests/docs":             {},
	"tests/models":           {},
	"tests/e2e":              {},
	"tests/install":          {},
	"tests/kubernetes":       {},
	"tests/operator":         {},
	"tests/run":              {"internal/testutil/long"},
}

// leaves lists small packages that every package may import.
var leaves = []string{
	"clusterkey",
	"internal/drain",
	"internal/jsonarray",
	"internal/logqueue",
	"internal/phrase",
	"internal/redact",
	"internal/retry",
	"internal/storage/textfile",
	"internal/wakeup",
	"kithtype",
}
