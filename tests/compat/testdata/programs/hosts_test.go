package programs

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/kith-go/kith"
)

// installInEtc writes a peers file of root, and a key that the service can read.
func (m *machine) installInEtc(list string) {
	m.must(os.WriteFile("/etc/peers.json", []byte(list), 0o644))
	m.write("/etc/key", kith.NewKey())
}

// serveList makes the nodes follow a server with so many peers.
func (m *machine) serveList(peers int) {
	list := m.list("", m.ports[:peers])
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, list) }))
	m.t.Cleanup(server.Close)

	m.t.Setenv("PEERS_SYNC_URL", server.URL)
	m.t.Setenv("PEERS_SYNC_APIKEY", "the-api-key")
}

// A service with an empty Config finds its files in /etc, and its entry by the machine's address.
func TestHostWithEmptyConfig(t *testing.T) {
	m := newHost(t)
	m.installInEtc(m.list("", m.ports[:1]))
	t.Setenv("KITH_STANDALONE", "1") // its list has one entry

	if name := m.startWith("shop", serviceSettings{Unnamed: true}, 0).Name; name != "alpha" {
		t.Fatalf("the node is called %s, not alpha", name)
	}
}

func TestHostUpgradeWithFilesInEtc(t *testing.T) {
	m := newHost(t)
	m.installInEtc(m.list("", m.ports[:3]))

	for _, release := range releases() {
		m.reset()
		_, err := m.launch(release, "shop", serviceSettings{})
		if err != nil { // releases before 0.8.0 do not look there
			t.Setenv("PEERS_PATH", "/etc/peers.json")
			_, err = m.launch(release, "shop", serviceSettings{})
			t.Setenv("PEERS_PATH", "")
		}
		m.must(err)
		m.start("shop", 1)
	}
}

func TestHostUpgradeWithListServer(t *testing.T) {
	m := newHost(t)
	m.serveList(3)
	m.write("/etc/key", kith.NewKey())
	t.Setenv("KITH_KEY_FILE", "/etc/key")

	for _, release := range releases() {
		m.reset()
		m.upgrade(release, "shop")
	}
}

// A service has files of its own. Those in /etc belong to a neighbor, whose operator makes a typo.
func TestHostBesideNeighborInEtc(t *testing.T) {
	m := newHost(t)
	m.installInEtc(m.list("", m.ports[3:6]))
	m.install("shop", "", kith.NewKey(), m.ports)
	m.start("shop", 0)

	m.installInEtc(m.list("", m.ports[3:6]) + ",")
	m.start("shop", 1)
}

// A program without files runs alone beside another program's /etc/peers.json.
func TestHostAloneBesideForeignFile(t *testing.T) {
	m := newHost(t)
	m.must(os.WriteFile("/etc/peers.json", []byte(`["10.9.0.1:8300"]`), 0o644))
	t.Setenv("KITH_STANDALONE", "1")

	m.startWith("tool", serviceSettings{Unnamed: true}, 0)
}
