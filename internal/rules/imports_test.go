package rules

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/kith-go/kith"

// supervise is part of the kith command, its only importer. Like a program it handles signals,
// passes on the environment and ends the process.
const supervise = "cmd/kith/internal/supervise"

// onlyIn lists dependencies that only one package may import.
var onlyIn = map[string]string{
	"github.com/spf13/cobra":   "cmd/kith",
	"go.etcd.io/raft":          "internal/raft/consensus",
	"github.com/tidwall/btree": "internal/raft/state",
	"github.com/anishathalye/": "tests/check",
	"github.com/pebbe/zmq4":    "transport/zmq",
	"github.com/fsnotify/":     "internal/base/filewatch",
	"github.com/coreos/":       "internal/node/systemd",
	"github.com/redis/":        "gateway/redis",
	"golang.org/x/crypto":      "transport/zmtp",
	"golang.org/x/text":        "internal/base/textfile",

	"github.com/prometheus/client_golang": "metrics",
	"github.com/prometheus/common":        "internal/scrape",
	"github.com/prometheus/procfs":        "internal/scrape",

	"github.com/hashicorp/memberlist": "membership",
	"github.com/hashicorp/serf":       "membership",
	"github.com/netresearch/go-cron":  "cron",
}

// mayBeUnsafe lists the packages that may import unsafe, and why.
var mayBeUnsafe = map[string]bool{
	"internal/base/boottime":      true, // a raw system call
	"internal/base/disk":          true, // raw system calls
	"internal/net/link":           true, // raw system calls
	"internal/raft/state/statepb": true, // generated
	"transport/zmq":               true, // C
}

type listed struct {
	ImportPath string
	Imports    []string
}

var listPackages = sync.OnceValues(
	exec.Command("go", "list", "-json=ImportPath,Imports", module+"/...", module+"/transport/zmq").Output,
)

// packages returns the packages of the module with their imports, without those of tests.
func packages(t *testing.T) []listed {
	t.Helper()
	out, err := listPackages()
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

func TestLargeDependenciesHaveOneImporter(t *testing.T) {
	for _, p := range packages(t) {
		name, _ := directory(p.ImportPath)
		for _, imported := range p.Imports {
			for prefix, importer := range onlyIn {
				frozenCopy := name == "internal/raft/migrate" && importer == "internal/raft/state" // of an earlier state machine
				part := importer == "internal/raft/consensus" && strings.HasPrefix(name, importer+"/")
				if strings.HasPrefix(imported, prefix) && name != importer && !part && !frozenCopy {
					t.Errorf("%s imports %s, which only %s may import", name, imported, importer)
				}
			}
		}
	}
}

// TestLibraryImports: only programs may import packages that affect the whole process, such as os/signal and
// flag.
func TestLibraryImports(t *testing.T) {
	for _, p := range packages(t) {
		name, _ := directory(p.ImportPath)
		if strings.HasPrefix(name, "cmd/") || strings.HasPrefix(name, "examples/") || name == supervise || name == "tests/run" || name == "tests/repeat" {
			continue
		}
		for _, banned := range []string{"os/signal", "flag", "expvar", "unsafe"} {
			allowed := banned == "unsafe" && mayBeUnsafe[name] ||
				banned == "os/signal" && name == "replica" || // Run takes the place of a program's main function
				banned == "flag" && name == "internal/testutil/long" // reads -run, and defines no flag
			if slices.Contains(p.Imports, banned) && !allowed {
				t.Errorf("%s imports %s, which only programs may import", name, banned)
			}
		}
		forTests := name == "transport/transporttest" || strings.HasPrefix(name, "kithtest") || strings.HasPrefix(name, "tests/") || strings.HasPrefix(name, "internal/testutil/")
		if slices.Contains(p.Imports, "testing") && !forTests {
			t.Errorf("%s imports testing outside of a test", name)
		}
	}
}
