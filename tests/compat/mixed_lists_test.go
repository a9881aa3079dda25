package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/ports"
)

// testMixedLists edits the peers files while the releases are mixed, with a leader of each. The play always
// misses charlie, so this release's leader records which lists have had each change.
func testMixedLists(t *testing.T) {
	f := &fleet{shell: newShell(t)}
	f.kith("keygen", "--output", "key")
	entries := make(map[string]listEntry)
	for i, name := range slices.Concat(nodes, []string{"delta", "echo"}) {
		entries[name] = listEntry{i + 1, name, "127.0.0.1", int(ports.Reserve(t))}
	}
	give := func(to []string, further ...string) {
		var list []listEntry
		for _, name := range slices.Concat(nodes, further) {
			list = append(list, entries[name])
		}
		f.giveList(list, to)
	}
	reached := []string{"alpha", "bravo"}

	give(nodes)
	for name, program := range map[string]string{"alpha": previousProgram, "bravo": "kith", "charlie": "kith"} {
		f.startProgram(program, "agent", "--name", name, "--peers", name+".json", "--key-file", "key", "--dir", name, "--http", "off")
	}

	f.lead("bravo")
	f.awaitListed()
	give(reached, "delta")
	f.awaitListed("delta")
	f.awaitContests(true)

	f.lead("alpha")
	give(reached, "delta", "echo")
	f.awaitListed("delta", "echo")
	t.Logf("the earlier release has stored %s", f.await("get", "kith/peers/count"))
	f.await("peers", "remove", "delta", "--api", f.address("charlie"))
	f.awaitListed("echo")

	f.lead("bravo")
	give(reached, "delta")
	f.awaitListed()

	give(reached)
	f.awaitContests(false)
	f.awaitListed()
}

type listEntry struct {
	PID  int    `json:"pid"`
	Name string `json:"name"`
	IP   string `json:"ip_address"`
	Port int    `json:"port"`
}

// giveList replaces the peers files of these nodes.
func (f *fleet) giveList(list []listEntry, names []string) {
	text, _ := json.Marshal(list) // only text and numbers
	for _, name := range names {
		path := filepath.Join(f.dir, name+".json")
		if err := errors.Join(os.WriteFile(path+".new", text, 0o644), os.Rename(path+".new", path)); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f *fleet) lead(name string) { f.await("transfer-leader", name, "--api", f.address(name)) }

// awaitListed waits until each node's list has exactly the nodes, and these further peers.
func (f *fleet) awaitListed(further ...string) {
	f.t.Helper()
	type peer struct {
		Name   string
		Agreed bool
	}

	for _, node := range nodes {
		poll(f.t, func() error {
			// The exit code also reports the peers that do not run.
			out, err := f.try("kith", "peers", "explain", "--json", "--api", f.address(node))
			if out == "" {
				return err
			}

			var listed []string
			for _, p := range decode[struct{ Peers []peer }](f.t, out).Peers {
				if p.Agreed {
					listed = append(listed, p.Name)
				}
			}
			if !slices.Equal(listed, slices.Concat(nodes, further)) {
				return fmt.Errorf("%s has the list %v", node, listed)
			}
			return nil
		})
	}
}

// awaitContests waits until the stored count records outdated lists, or none.
func (f *fleet) awaitContests(want bool) {
	f.t.Helper()
	poll(f.t, func() error {
		if count := f.await("get", "kith/peers/count"); strings.Contains(count, `"contested"`) != want {
			return fmt.Errorf("the count is %s", count)
		}
		return nil
	})
}
