package rules

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/kith-go/kith"

// layers lists the packages of this module that each package may import. Every package must
// be listed.
var layers = map[string][]string{
	"peers":                     {"internal/filewatch", "internal/storage/safefile"},
	"kithtype":                  {},
	"kithtest/memnet":           {},
	"internal/testutil/leak":    {},
	"internal/testutil/bubble":  {},
	"internal/storage/safefile": {},
	"internal/net/secret":       {"internal/storage/safefile"},
	"internal/rules":            {},
	"internal/net/link":         {"internal/net/connlimit", "internal/net/secret", "internal/wakeup"},
	"membership":                {"internal/wakeup"},

	"internal/retry":         {"internal/wakeup"},
	"internal/testutil/long": {},
	"internal/testutil/need": {},
	"internal/testutil/wait": {},

	"internal/phrase":                      {},
	"clusterkey":                           {},
	"internal/redact":                      {},
	"internal/storage/textfile":            {},
	"internal/storage/textfile/savedforms": {},

	"internal/net/acomm":          {"internal/storage/safefile"},
	"gateway/unixsocket":          {"internal/filewatch", "internal/net/acomm", "internal/outcome", "internal/storage/safefile", "transport"},
	"internal/net/connlimit":      {},
	"internal/outcome":            {},
	"internal/node/timeline":      {},
	"internal/mutation":           {},
	"tests/check":                 {"internal/outcome", "internal/wakeup", "kv"},
	"internal/storage/disk":       {},
	"kithtest/memdisk":            {"internal/storage/disk"},
	"internal/storage/wal":        {"internal/storage/disk", "internal/mutation"},
	"internal/storage/snapshot":   {"internal/storage/disk"},
	"internal/raft/bootstrap":     {"internal/storage/disk", "internal/wakeup"},
	"internal/storage/statedir":   {"internal/storage/disk", "internal/net/secret"},
	"internal/raft/state/statepb": {},
	"internal/raft/state":         {"internal/mutation", "internal/raft/state/statepb"},
	"internal/raft/consensus": {
		"internal/storage/disk", "internal/net/link", "internal/outcome", "internal/mutation",
		"internal/storage/snapshot", "internal/raft/state", "internal/raft/state/statepb", "internal/node/timeline", "internal/storage/wal",
	},
	"internal/raft/replica":         {"internal/outcome", "internal/raft/state", "internal/raft/state/statepb"},
	"kv":                            {"internal/outcome", "internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb"},
	"internal/raft/queue":           {"internal/outcome", "internal/mutation", "internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb"},
	"lock":                          {"internal/outcome", "internal/raft/queue", "internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb"},
	"group":                         {"internal/outcome", "internal/raft/queue", "internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb"},
	"internal/testutil/replicatest": {"group", "internal/outcome", "internal/raft/queue", "internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb", "kv", "lock"},
	"internal/raft/remote":          {"internal/raft/consensus", "internal/outcome", "internal/raft/queue", "internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb"},
	"internal/node/boottime":        {},
	"internal/wakeup":               {},
	"internal/filewatch":            {"internal/wakeup"},

	"internal/supervise": {"internal/node/boottime"},

	"transport":        {"internal/outcome"},
	"transport/inproc": {"internal/wakeup", "transport", "transport/internal/events"},
	"transport/zmtp":   {"internal/net/connlimit", "internal/net/secret", "internal/wakeup", "transport", "transport/internal/peering"},
	"transport/zmq":    {"internal/net/connlimit", "internal/net/secret", "transport", "transport/internal/peering", "transport/zmtp"},

	"transport/transporttest":    {"internal/outcome", "internal/testutil/bubble", "transport"},
	"transport/internal/events":  {"transport"},
	"internal/node/broadcast":    {"internal/node/messaging", "membership", "transport"},
	"transport/enginetest":       {},
	"transport/internal/peering": {"internal/net/secret", "internal/wakeup", "transport", "transport/internal/events"},

	"internal/node/host":     {"internal/node/boottime", "internal/storage/disk", "internal/net/link", "transport", "transport/zmtp"},
	"internal/node/peerlist": {"internal/storage/disk", "internal/mutation", "internal/storage/safefile", "internal/storage/statedir", "peers"},
	"internal/node/endpoint": {
		"internal/storage/migrate", "internal/storage/disk", "internal/node/host", "internal/net/link", "internal/node/peerlist", "internal/storage/safefile", "internal/net/secret", "internal/storage/statedir", "membership", "peers",
	},
	"internal/node/gossip":    {"internal/net/link", "internal/node/timeline", "membership", "peers"},
	"internal/doctor":         {"internal/net/secret", "internal/node/host", "internal/storage/statedir", "internal/raft/consensus", "internal/node/gossip", "internal/net/link", "membership", "peers"},
	"internal/node/messaging": {"internal/node/endpoint", "internal/node/gossip", "internal/outcome", "membership", "peers", "transport", "transport/zmtp"},
	"internal/raft/raftnode": {
		"internal/raft/bootstrap", "internal/raft/consensus", "internal/storage/disk", "internal/net/link", "internal/outcome", "internal/node/peerlist",
		"internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb", "internal/node/timeline", "peers",
	},
	"internal/storage/migrate": {
		"internal/raft/bootstrap", "internal/raft/consensus", "internal/raft/state", "internal/raft/state/statepb",
		"internal/storage/disk", "internal/storage/snapshot", "internal/storage/wal",
	},
	"internal/storage/recovery": {
		"internal/storage/migrate", "internal/raft/bootstrap", "internal/raft/consensus", "internal/storage/disk", "internal/node/peerlist", "internal/raft/raftnode", "internal/storage/safefile", "internal/raft/state",
	},

	".": {
		"group", "internal/node/broadcast", "internal/doctor", "internal/raft/consensus", "internal/node/endpoint", "internal/node/gossip", "internal/node/host", "internal/net/link", "internal/node/messaging",
		"internal/outcome", "internal/node/peerlist", "internal/raft/queue", "internal/raft/raftnode", "internal/storage/recovery", "internal/raft/remote", "internal/raft/replica", "internal/net/secret", "internal/raft/state",
		"internal/raft/state/statepb", "internal/node/timeline", "kv", "lock", "membership", "peers", "transport", "transport/zmtp",
	},
	"internal/net/httpwire": {"internal/outcome", "internal/raft/queue", "kv", "lock", "transport"},
	"internal/net/proxy":    {"internal/net/httpwire"},
	"client":                {"internal/net/httpwire", "internal/node/boottime", "internal/outcome", "kv", "lock", "peers", "transport"},
	"httpapi": {
		".", "client", "internal/net/httpwire", "internal/net/proxy", "internal/node/boottime", "internal/doctor", "internal/net/connlimit", "internal/node/gossip", "internal/outcome", "internal/raft/queue", "internal/raft/remote", "internal/raft/replica", "internal/raft/state", "internal/raft/state/statepb", "internal/node/timeline", "internal/wakeup", "kv", "lock", "membership", "metrics", "peers", "transport",
	},
	"cron":            {"internal/filewatch", "group", "internal/outcome", "internal/storage/textfile", "kv", "transport"},
	"kithtest":        {".", "internal/node/host", "transport/zmtp", "internal/testutil/bubble", "internal/storage/disk", "kithtest/memdisk", "kithtest/memnet", "membership", "peers", "transport", "transport/inproc"},
	"gateway/redis":   {"transport"},
	"metrics":         {".", "membership", "transport"},
	"tests/run":       {"internal/testutil/long"},
	"tests/docs":      {},
	"tests/cluster":   {},
	"tests/e2e":       {},
	"tests/operator":  {},
	"cmd/kith":        {"internal/doctor", "internal/filewatch", ".", "cron", "gateway/redis", "gateway/unixsocket", "group", "httpapi", "internal/supervise", "internal/net/connlimit", "internal/storage/disk", "internal/node/host", "internal/net/link", "internal/storage/recovery", "internal/storage/safefile", "internal/net/secret", "internal/storage/statedir", "internal/wakeup", "kv", "membership", "peers", "transport"},
	"examples/config": {".", "kv"},

	"examples/demo":              {".", "cron", "group", "httpapi", "kv", "membership", "peers", "transport"},
	"examples/cerbas":            {".", "gateway/redis", "transport"},
	"examples/failover":          {".", "group"},
	"examples/three-of-n":        {".", "group"},
	"examples/cron-once":         {".", "cron", "transport"},
	"examples/fenced-writer":     {".", "lock"},
	"examples/internal/replicas": {"internal/testutil/wait", "internal/testutil/leak", "peers"},

	"examples/replica": {".", "membership", "peers"},
}

// supervise is part of the kith command, its only importer. Like a program it handles signals,
// passes on the environment and ends the process.
const supervise = "internal/supervise"

// leaves lists packages without further dependencies that every package may import.
var leaves = []string{"clusterkey", "internal/phrase", "internal/redact", "internal/retry", "internal/storage/textfile", "internal/wakeup", "kithtype"}

// onlyIn lists dependencies that only one package may import.
var onlyIn = map[string]string{
	"github.com/hashicorp/":    "membership",
	"github.com/spf13/cobra":   "cmd/kith",
	"go.etcd.io/raft":          "internal/raft/consensus",
	"github.com/tidwall/btree": "internal/raft/state",
	"github.com/anishathalye/": "tests/check",
	"github.com/pebbe/zmq4":    "transport/zmq",
	"github.com/fsnotify/":     "internal/filewatch",
	"github.com/redis/":        "gateway/redis",
	"github.com/prometheus/":   "metrics",
	"golang.org/x/crypto":      "transport/zmtp",

	"github.com/netresearch/go-cron": "cron",
}

// mayBeUnsafe lists the packages that may import unsafe, and why.
var mayBeUnsafe = map[string]bool{
	"internal/node/boottime":      true, // a raw system call
	"internal/storage/disk":       true, // C
	"internal/net/link":           true, // raw system calls
	"internal/raft/state/statepb": true, // generated
	"transport/zmq":               true, // C
}

type listed struct {
	ImportPath string
	Imports    []string
}

// packages returns the packages of the module with their imports, without those of tests.
func packages(t *testing.T) []listed {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports", module+"/...")
	out, err := cmd.Output()
	if err != nil {
		if e, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Fatalf("go list: %v\n%s", err, e.Stderr)
		}
		t.Fatal(err)
	}
	var all []listed
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

// directory returns the directory of a package of this module, "." for the root.
func directory(importPath string) (string, bool) {
	if importPath == module {
		return ".", true
	}
	return strings.CutPrefix(importPath, module+"/")
}

func TestImportsFollowLayers(t *testing.T) {
	for _, p := range packages(t) {
		name, _ := directory(p.ImportPath)
		allowed, known := layers[name]
		if !known {
			t.Errorf("package %s is not listed in layers", name)
			continue
		}
		for _, imported := range p.Imports {
			if other, ours := directory(imported); ours && !slices.Contains(allowed, other) && !slices.Contains(leaves, other) {
				t.Errorf("%s imports %s, which layers does not allow", name, other)
			}
			for prefix, importer := range onlyIn {
				frozenCopy := name == "internal/storage/migrate" && importer == "internal/raft/state" // of an earlier state machine
				if strings.HasPrefix(imported, prefix) && name != importer && !frozenCopy {
					t.Errorf("%s imports %s, which only %s may import", name, imported, importer)
				}
			}
		}
	}
}

// TestLayersHaveNoCycle: layers must describe a hierarchy.
func TestLayersHaveNoCycle(t *testing.T) {
	var visit func(name string, path []string)
	visit = func(name string, path []string) {
		if slices.Contains(path, name) {
			t.Fatalf("cycle: %s", strings.Join(append(path, name), " → "))
		}
		for _, below := range layers[name] {
			visit(below, append(path, name))
		}
	}
	for name := range layers {
		visit(name, nil)
	}
}

// TestLibraryImports: only programs may import packages that affect the whole process, such as os/signal and
// flag.
func TestLibraryImports(t *testing.T) {
	for _, p := range packages(t) {
		name, _ := directory(p.ImportPath)
		if strings.HasPrefix(name, "cmd/") || strings.HasPrefix(name, "examples/") || name == supervise || name == "tests/run" {
			continue
		}
		for _, banned := range []string{"os/signal", "flag", "expvar", "unsafe"} {
			if slices.Contains(p.Imports, banned) && !(banned == "unsafe" && mayBeUnsafe[name]) {
				t.Errorf("%s imports %s, which only programs may import", name, banned)
			}
		}
		forTests := name == "transport/transporttest" || strings.HasPrefix(name, "kithtest") || strings.HasPrefix(name, "tests/") || strings.HasPrefix(name, "internal/testutil/")
		if slices.Contains(p.Imports, "testing") && !forTests {
			t.Errorf("%s imports testing outside of a test", name)
		}
	}
}
