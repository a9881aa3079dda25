package main

import (
	"cmp"
	"time"
)

// suite is a benchmark in a directory of this module.
type suite struct {
	name string
	// dir is the directory, if that is not the name.
	dir string
	// test means that the suite is a Go test and not a command.
	test bool
	// needsCgo means that a second build with cgo runs a rival, and is passed as -cgo.
	needsCgo bool
	// needsBaseline means that a second build with an earlier release is passed as -against.
	needsBaseline bool
	// selection contains flags that leave out measurements that no table shows.
	selection []string
	// The flags for the default run, for -long and for -smoke. The page shows them.
	short, long, smoke string
	// limit ends a default run that hangs. It is about twice the usual duration.
	limit time.Duration
}

// source returns the suite's package, as an argument of the go command.
func (s suite) source() string { return "./" + cmp.Or(s.dir, s.name) }

// longLimit is the time limit of each suite with -long and -smoke.
const longLimit = time.Hour

// suites lists the suites in the order in which they run.
var suites = []suite{
	{
		name:      "kv",
		selection: []string{"-only", `^(puts|linearizable reads) (leader|follower|leader over HTTP) c=|^local reads follower c=64|^updates|killed|watchers|handover`},
		short:     "-time 250ms -rounds 8 -kills 5",
		long:      "-time 1s -rounds 21 -kills 11",
		smoke:     "-time 50ms -rounds 1 -kills 1",
		limit:     12 * time.Minute,
	},
	{
		name:      "bulk",
		dir:       "kv",
		selection: []string{"-systems", "kith,etcd", "-only", `^(list|get|set|transaction) of`},
		short:     "-rounds 9",
		long:      "-rounds 21",
		smoke:     "-rounds 1",
		limit:     3 * time.Minute,
	},
	{
		name:          "million",
		dir:           "kv",
		needsBaseline: true,
		selection:     []string{"-systems", "kith", "-extra", "-only", `^puts among|collection|^allocations|^memory per|^catch-up`},
		short:         "-time 4s -rounds 5",
		long:          "-time 20s -rounds 9",
		smoke:         "-quick",
		limit:         8 * time.Minute,
	},
	{
		name:      "shuffled",
		dir:       "kv",
		selection: []string{"-systems", "kith", "-extra", "-shuffle", "-only", `collection|^memory per`},
		short:     "-rounds 5",
		long:      "-rounds 9",
		smoke:     "-quick",
		limit:     3 * time.Minute,
	},
	{
		name:          "counters",
		dir:           "kv",
		needsBaseline: true,
		selection:     []string{"-systems", "kith,etcd,redis,redis-defaults", "-only", `^adds|session keys`},
		short:         "-time 1s -rounds 8",
		long:          "-time 3s -rounds 21",
		smoke:         "-time 500ms -rounds 1",
		limit:         5 * time.Minute,
	},
	{
		name:      "web",
		selection: []string{"-only", `^(refused|allowed) calls|^requests (that load|with Idle)|^log entries per call`},
		short:     "-time 500ms -rounds 8",
		long:      "-time 2s -rounds 21",
		smoke:     "-quick",
		limit:     5 * time.Minute,
	},
	{
		name:      "web-memory",
		dir:       "web",
		selection: []string{"-only", `^memory of each further (client|session)$`},
		short:     "-items 500000",
		long:      "-items 500000",
		smoke:     "-quick",
		limit:     8 * time.Minute,
	},
	{
		name:  "live",
		dir:   "web/live",
		short: "-time 1s -rounds 6",
		long:  "-time 3s -rounds 15",
		smoke: "-quick",
		limit: 7 * time.Minute,
	},
	{
		name:      "zones",
		dir:       "kv",
		selection: []string{"-systems", "kith,etcd,dragonboat", "-only", `^zones|^idle|^slow`},
		short:     "-rate 500 -time 1500ms -rounds 5",
		long:      "-rate 500 -time 4s -rounds 11",
		smoke:     "-time 100ms -rounds 1",
		limit:     7 * time.Minute,
	},
	{
		name:  "overload",
		short: "-value 500000 -time 3s -rounds 3",
		long:  "-value 500000 -time 10s -rounds 5",
		smoke: "-quick",
		limit: 6 * time.Minute,
	},
	{
		name:  "busy",
		short: "-ramp 30s -hold 61s -time 4s -rounds 3",
		long:  "-ramp 30s -hold 3m -time 30s -rounds 5",
		smoke: "-ramp 1s -hold 0s -time 1s -rounds 1",
		limit: 12 * time.Minute,
	},
	{
		name:      "lock",
		selection: []string{"-only", `own lock c=|one lock|grants|holder killed|silent|groups`},
		short:     "-time 400ms -rounds 8 -kills 3 -stops 5",
		long:      "-time 1s -rounds 21 -kills 21 -stops 21",
		smoke:     "-time 500ms -rounds 1 -kills 1 -stops 1",
		limit:     12 * time.Minute,
	},
	{
		name:      "msg",
		needsCgo:  true,
		selection: []string{"-systems", "kith,libzmq,nats,grpc,tcp"},
		short:     "-time 250ms -rounds 5 -kills 3",
		long:      "-time 1s -rounds 15 -kills 20",
		smoke:     "-time 200ms -rounds 1 -kills 1",
		limit:     7 * time.Minute,
	},
	{
		name:      "sockets",
		dir:       "msg",
		needsCgo:  true,
		selection: []string{"-systems", "kith,binary,bare-binary,libzmq", "-only", `DEALER|SUB`},
		short:     "-time 500ms -rounds 9",
		long:      "-time 2s -rounds 15",
		smoke:     "-time 200ms -rounds 1",
		limit:     7 * time.Minute,
	},
	{
		name:      "call",
		selection: []string{"-only", `Redis|direct`},
		short:     "-time 500ms -rounds 5",
		long:      "-time 1s -rounds 15",
		smoke:     "-time 700ms -rounds 1",
		limit:     4 * time.Minute,
	},
	{
		name:      "leader",
		dir:       "call",
		selection: []string{"-systems", "kith,nats", "-only", `leader.* c=(1|64)\b`},
		short:     "-time 300ms -rounds 11",
		long:      "-time 1s -rounds 15",
		smoke:     "-time 300ms -rounds 1",
		limit:     2 * time.Minute,
	},
	{
		name:      "jobs",
		selection: []string{"-kills", "0"},
		short:     "-time 600ms -rounds 5",
		long:      "-time 2s -rounds 9",
		smoke:     "-quick",
		limit:     10 * time.Minute,
	},
	{
		name:      "jobs-kills",
		dir:       "jobs",
		selection: []string{"-only", "killed"},
		short:     "-kills 1",
		long:      "-kills 3",
		smoke:     "-kills 1",
		limit:     6 * time.Minute,
	},
	{
		name:  "change",
		short: "-size 64 -rate 2000 -edits 50 -starts 5 -rounds 1",
		long:  "-size 1024 -rate 2000 -edits 50 -starts 15 -rounds 3",
		smoke: "-size 1 -rate 100 -edits 4 -starts 1 -rounds 1",
		limit: 6 * time.Minute,
	},
	{
		name:  "fleet",
		short: "-observers 97 -rounds 1",
		long:  "-observers 97 -rounds 3 -time 3s -idle 30s",
		smoke: "-quick",
		limit: 6 * time.Minute,
	},
	{
		name:      "shard",
		selection: []string{"-only", `kill|join|pause|restart|calls by key|memory|idle`},
		short:     "-shards 1024 -rate 200 -kills 3 -time 500ms -rounds 8",
		long:      "-shards 1024 -rate 200 -kills 5 -time 5s -rounds 3",
		smoke:     "-shards 96 -rate 20 -kills 1 -time 100ms -rounds 1",
		limit:     6 * time.Minute,
	},
	{
		name:      "state",
		dir:       "shard",
		selection: []string{"-systems", "kith,etcd", "-only", `state|release`},
		short:     "-shards 1024 -rate 200 -kills 3 -time 1s -rounds 5",
		long:      "-shards 1024 -rate 200 -kills 5 -time 5s -rounds 3",
		smoke:     "-quick",
		limit:     6 * time.Minute,
	},
	{
		name:      "appends",
		dir:       "shard",
		selection: []string{"-systems", "kith", "-only", `appends`},
		short:     "-shards 1024 -rate 200 -time 1s -rounds 5",
		long:      "-shards 1024 -rate 200 -time 5s -rounds 9",
		smoke:     "-quick",
		limit:     3 * time.Minute,
	},
	{
		name:  "forward",
		short: "-time 500ms -rounds 15 -kills 3",
		long:  "-time 1s -rounds 31 -kills 3",
		smoke: "-quick",
		limit: 4 * time.Minute,
	},
	{
		name:  "memory",
		short: "-size 256 -value 1024 -rounds 1",
		long:  "-size 256 -value 1024 -rounds 3",
		smoke: "-quick",
		limit: 5 * time.Minute,
	},
	{
		name:  "start",
		limit: 2 * time.Minute,
	},
	{
		name:  "gossip",
		test:  true,
		short: "-quiet 1m -settle 5s",
		long:  "-quiet 1h -settle 1m",
		smoke: "-quiet 1s -settle 1s",
		limit: 5 * time.Minute,
	},
}
