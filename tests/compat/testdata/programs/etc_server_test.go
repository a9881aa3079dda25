package programs

import (
	"os"
	"testing"
	"time"
)

// These programs have a list server beside /etc/peers.json.

// newHostWithServer returns a host whose file and server have so many peers. The service could
// overwrite the file, as release 0.8.0 does.
func newHostWithServer(t *testing.T, inFile, served int) *machine {
	m := newHost(t)
	m.installInEtc(m.list("", m.ports[:inFile]))
	m.own("/etc")
	m.own("/etc/peers.json")
	t.Setenv("KITH_KEY_FILE", "/etc/key")

	m.serveList(served)
	return m
}

// wantPeers runs a service of this version, and ends the program unless it has so many peers.
func (m *machine) wantPeers(s serviceSettings, want int) {
	m.t.Helper()
	seen, err := m.launch(os.Args[0], "shop", s)
	if m.must(err); seen.Peers != want {
		m.t.Fatalf("the service has %d peers, not %d", seen.Peers, want)
	}
	m.check(nil)
	m.note(func(r *report) { r.Findings = append(r.Findings, seen.Findings...) })
}

// firstNode only starts alpha.
var firstNode = serviceSettings{Nodes: 1, OnlyStart: true}

// The server's inventory has only the first machine when that starts, and restarts.
func TestHostWithShortFirstAnswer(t *testing.T) {
	m := newHostWithServer(t, 3, 1)
	for range 2 {
		_, err := m.launch(os.Args[0], "shop", firstNode)
		m.must(err)
	}

	m.serveList(3)
	m.start("shop", 0)
}

// The server has added a node, and the service restarts without the server.
func TestHostRestartWithoutServer(t *testing.T) {
	m := newHostWithServer(t, 3, 4)
	m.wantPeers(serviceSettings{Nodes: 4}, 4)

	t.Setenv("PEERS_SYNC_URL", "")
	m.wantPeers(serviceSettings{Nodes: 4, Linger: time.Second, NoDoctor: true}, 4) // delta reports that it has no file
}

// The operator edits the file before that restart.
func TestHostEditsFileInsteadOfServer(t *testing.T) {
	m := newHostWithServer(t, 3, 3)
	m.start("shop", 0)

	t.Setenv("PEERS_SYNC_URL", "")
	m.write("/etc/peers.json", m.list("", m.ports[:4]))
	m.wantPeers(serviceSettings{Nodes: 4}, 4)
}
