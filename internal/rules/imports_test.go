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
	"peers":             {"internal/safefile"},
	"kithtest/memnet":   {},
	"internal/leak":     {},
	"internal/bubble":   {},
	"internal/safefile": {},
	"internal/secret":   {"internal/safefile"},
	"internal/rules":    {},
	"internal/link":     {"internal/connlimit", "internal/secret", "internal/wakeup"},
	"membership":        {"internal/wakeup"},

	"internal/redact":              {},
	"internal/textfile":            {},
	"internal/textfile/savedforms": {},

	"internal/acomm":         {"internal/safefile"},
	"gateway/unixsocket":     {"internal/acomm", "internal/outcome", "internal/safefile", "transport"},
	"internal/connlimit":     {},
	"internal/outcome":       {},
	"internal/timeline":      {},
	"internal/mutation":      {},
	"tests/check":            {"internal/outcome", "internal/wakeup", "kv"},
	"internal/disk":          {},
	"internal/disk/memdisk":  {"internal/disk"},
	"internal/wal":           {"internal/disk", "internal/mutation"},
	"internal/snapshot":      {"internal/disk"},
	"internal/bootstrap":     {"internal/disk", "internal/wakeup"},
	"internal/statedir":      {"internal/disk", "internal/secret"},
	"internal/state/statepb": {},
	"internal/state":         {"internal/mutation", "internal/state/statepb"},
	"internal/consensus": {
		"internal/disk", "internal/link", "internal/outcome", "internal/mutation",
		"internal/snapshot", "internal/state", "internal/state/statepb", "internal/timeline", "internal/wal",
	},
	"internal/replica":     {"internal/outcome", "internal/state", "internal/state/statepb"},
	"kv":                   {"internal/outcome", "internal/replica", "internal/state", "internal/state/statepb"},
	"internal/queue":       {"internal/outcome", "internal/mutation", "internal/replica", "internal/state", "internal/state/statepb"},
	"lock":                 {"internal/outcome", "internal/queue", "internal/replica", "internal/state", "internal/state/statepb"},
	"group":                {"internal/outcome", "internal/queue", "internal/replica", "internal/state", "internal/state/statepb"},
	"internal/replicatest": {"group", "internal/outcome", "internal/queue", "internal/replica", "internal/state", "internal/state/statepb", "kv", "lock"},
	"internal/remote":      {"internal/consensus", "internal/outcome", "internal/queue", "internal/replica", "internal/state", "internal/state/statepb"},
	"internal/boottime":    {},
	"internal/wakeup":      {},

	"transport":        {"internal/outcome"},
	"transport/inproc": {"internal/wakeup", "transport"},
	"transport/zmtp":   {"internal/connlimit", "internal/secret", "internal/wakeup", "transport", "transport/internal/peering"},
	"transport/zmq":    {"internal/connlimit", "internal/secret", "transport", "transport/internal/peering", "transport/zmtp"},

	"transport/enginetest":       {},
	"transport/internal/peering": {"internal/secret", "internal/wakeup", "transport"},

	"internal/host":     {"internal/boottime", "internal/disk", "internal/link", "transport", "transport/zmtp"},
	"internal/peerlist": {"internal/disk", "internal/mutation", "internal/safefile", "internal/statedir", "peers"},
	"internal/endpoint": {
		"internal/disk", "internal/host", "internal/link", "internal/peerlist", "internal/safefile", "internal/secret", "internal/statedir", "membership", "peers",
	},
	"internal/gossip":    {"internal/link", "internal/timeline", "membership", "peers"},
	"internal/checkup":   {"internal/consensus", "internal/gossip", "internal/link", "membership", "peers"},
	"internal/messaging": {"internal/endpoint", "internal/gossip", "internal/outcome", "membership", "peers", "transport", "transport/zmtp"},
	"internal/raftnode": {
		"internal/bootstrap", "internal/consensus", "internal/disk", "internal/link", "internal/outcome", "internal/peerlist",
		"internal/replica", "internal/state", "internal/state/statepb", "internal/timeline", "peers",
	},
	"internal/recovery": {
		"internal/bootstrap", "internal/consensus", "internal/disk", "internal/peerlist", "internal/raftnode", "internal/safefile", "internal/state",
	},

	".": {
		"group", "internal/checkup", "internal/consensus", "internal/endpoint", "internal/gossip", "internal/host", "internal/link", "internal/messaging",
		"internal/outcome", "internal/peerlist", "internal/queue", "internal/raftnode", "internal/recovery", "internal/remote", "internal/replica", "internal/secret", "internal/state",
		"internal/state/statepb", "internal/timeline", "kv", "lock", "membership", "peers", "transport", "transport/zmtp",
	},
	"httpapi": {
		".", "internal/boottime", "internal/checkup", "internal/connlimit", "internal/gossip", "internal/outcome", "internal/queue", "internal/remote", "internal/replica", "internal/state", "internal/state/statepb", "internal/timeline", "internal/wakeup", "kv", "lock", "membership", "metrics", "peers", "transport",
	},
	"cron":            {"group", "internal/outcome", "internal/textfile", "kv", "transport"},
	"kithtest":        {".", "internal/bubble", "internal/disk", "internal/disk/memdisk", "kithtest/memnet", "membership", "peers", "transport", "transport/inproc"},
	"gateway/redis":   {"transport"},
	"metrics":         {".", "membership", "transport"},
	"tests/docs":      {},
	"tests/cluster":   {},
	"tests/e2e":       {},
	"tests/operator":  {},
	"cmd/kith":        {".", "cron", "gateway/redis", "gateway/unixsocket", "group", "httpapi", "internal/boottime", "internal/connlimit", "internal/disk", "internal/host", "internal/link", "internal/recovery", "internal/safefile", "internal/secret", "internal/statedir", "internal/wakeup", "kv", "membership", "peers", "transport"},
	"examples/config": {".", "kv"},

	"examples/demo":              {".", "cron", "group", "httpapi", "kv", "membership", "peers", "transport"},
	"examples/cerbas":            {".", "gateway/redis", "transport"},
	"examples/failover":          {".", "group"},
	"examples/three-of-n":        {".", "group"},
	"examples/cron-once":         {".", "cron", "transport"},
	"examples/fenced-writer":     {".", "lock"},
	"examples/internal/replicas": {"internal/leak", "peers"},

	"examples/replica": {".", "membership", "peers"},
}

// leaves lists packages without further dependencies that every package may import.
var leaves = []string{"internal/redact", "internal/textfile"}

// onlyIn lists dependencies that only one package may import.
var onlyIn = map[string]string{
	"github.com/hashicorp/":    "membership",
	"github.com/spf13/cobra":   "cmd/kith",
	"go.etcd.io/raft":          "internal/consensus",
	"github.com/tidwall/btree": "internal/state",
	"github.com/anishathalye/": "tests/check",
	"github.com/pebbe/zmq4":    "transport/zmq",
	"github.com/redis/":        "gateway/redis",
	"github.com/prometheus/":   "metrics",
	"golang.org/x/crypto":      "transport/zmtp",

	"github.com/netresearch/go-cron": "cron",
}

// mayBeUnsafe lists the packages that may import unsafe, and why.
var mayBeUnsafe = map[string]bool{
	"internal/boottime":      true, // a raw system call
	"internal/disk":          true, // C
	"internal/link":          true, // raw system calls
	"internal/state/statepb": true, // generated
	"transport/zmq":          true, // C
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
				if strings.HasPrefix(imported, prefix) && name != importer {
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
		if strings.HasPrefix(name, "cmd/") || strings.HasPrefix(name, "examples/") {
			continue
		}
		for _, banned := range []string{"os/signal", "flag", "expvar", "unsafe"} {
			if slices.Contains(p.Imports, banned) && !(banned == "unsafe" && mayBeUnsafe[name]) {
				t.Errorf("%s imports %s, which only programs may import", name, banned)
			}
		}
		forTests := strings.HasPrefix(name, "kithtest") || strings.HasPrefix(name, "tests/") || name == "internal/leak" || name == "internal/bubble"
		if slices.Contains(p.Imports, "testing") && !forTests {
			t.Errorf("%s imports testing outside of a test", name)
		}
	}
}
