package programs

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/kith-go/kith"
)

// These programs start beside files or state that they must not use.

// wantNoWarningAboutFiles fails the program if kith doctor has objected to a path of the machine, even
// if it also does on the releases.
func (m *machine) wantNoWarningAboutFiles() {
	m.note(func(r *report) {
		if strings.Contains(fmt.Sprint(r.Findings), m.dir) {
			r.count(fmt.Errorf("kith doctor fails: %q", r.Findings))
		}
	})
}

// A test runs on the ports of the developer's own cluster.
func TestTemporaryStateDirectory(t *testing.T) {
	m := newMachine(t)
	m.install("shop", "shop", kith.NewKey(), m.ports)
	m.start("shop", 0)

	m.startWith("shop", serviceSettings{Dir: m.mkdir("scratch")}, 0)
	m.wantNoWarningAboutFiles()
}

// A setting chooses the label. The second cluster may refuse to start, but must not get the first one's data.
func TestLabelsFromSettings(t *testing.T) {
	m := newMachine(t)
	m.install("shop", "", kith.NewKey(), m.ports)

	m.startWith("shop", serviceSettings{Cluster: "dev"}, 0)
	m.launch(os.Args[0], "shop", serviceSettings{Cluster: "test"})
	m.startWith("shop", serviceSettings{Cluster: "dev"}, 1)
}

// Two clusters with their own files and labels share a key and the ports.
func TestHostClustersTakeTurns(t *testing.T) {
	m, key := newHost(t), kith.NewKey()
	m.install("blue", "blue", key, m.ports)
	m.install("green", "green", key, m.ports)

	m.start("blue", 0)
	m.startWith("green", serviceSettings{Dir: m.mkdir("green-state")}, 0) // it needs a directory of its own
	m.start("blue", 1)
}

// The machine's image has the file of a larger cluster, which the service could overwrite.
func TestHostListServerBesideOldFile(t *testing.T) {
	m := newHost(t)
	old := m.list("", m.ports)
	m.installInEtc(old)
	m.own("/etc")
	m.own("/etc/peers.json")
	t.Setenv("KITH_KEY_FILE", "/etc/key")

	m.serveList(3)
	m.start("shop", 0)
	if now, _ := os.ReadFile("/etc/peers.json"); string(now) != old {
		m.check(errors.New("/etc/peers.json has changed"))
	}
}

// A stray comma must not make each machine a cluster of its own.
func TestHostWithInvalidFile(t *testing.T) {
	m := newHost(t)
	m.installInEtc(strings.Replace(m.list("", m.ports[:1]), "}]", "},]", 1))

	if _, err := m.launch(os.Args[0], "shop", serviceSettings{Unnamed: true}); !strings.Contains(fmt.Sprint(err), "/etc/peers.json") {
		t.Fatalf("got %v, want an error that names the file", err)
	}
	m.check(nil)
}
