package setup_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// serveList sets $PEERS_SYNC_URL to a new server with this list.
func serveList(t *testing.T, list *peers.Peers) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(list)
	}))
	t.Cleanup(server.Close)
	t.Setenv("PEERS_SYNC_URL", server.URL)
	t.Setenv("PEERS_SYNC_APIKEY", "test")
	return server
}

// labelledPair returns a list of alpha and bravo on new ports.
func labelledPair(t *testing.T, label string) *peers.Peers {
	list := sim.LoopbackPeers(t, "alpha", "bravo")
	if label != "" {
		list.Info = map[string]any{"cluster": label}
	}
	return list
}

// runAlpha starts and closes alpha, which must have its entry of the list, and returns its status.
func runAlpha(t *testing.T, list *peers.Peers) kith.Status {
	t.Helper()
	node := sim.StartNode(t, kith.Config{Name: "alpha"})
	defer node.Close()

	if got, want := node.Self().Port, list.Peers[0].Port; got != want {
		t.Fatalf("alpha has port %d, want %d", got, want)
	}
	return node.Status()
}

func checkPeersFile(t *testing.T, path string, want *peers.Peers) {
	t.Helper()
	if got, err := peers.LoadFrom(path); err != nil || !want.Diff(got).Empty() {
		t.Errorf("%s differs: %v, error %v", path, want.Diff(got), err)
	}
}

// One service has a peers file, and another one on its host has a server.
func TestServerLeavesFileOfNeighbour(t *testing.T) {
	for name, tt := range map[string]struct {
		first, second string // labels
		sharedState   bool
	}{
		"labels":    {"web", "mail", true},
		"one label": {"", "mail", true},
		"no labels": {"", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := sim.IsolatedEnv(t)
			first, second := labelledPair(t, tt.first), labelledPair(t, tt.second)
			path := filepath.Join(dir, ".kith", "peers.json")
			writePeers(t, first, path)
			firstDir := runAlpha(t, first).Dir

			if !tt.sharedState {
				t.Setenv("STATE_DIRECTORY", t.TempDir())
			}
			server := serveList(t, second)
			secondDir := runAlpha(t, second).Dir
			if secondDir == firstDir {
				t.Errorf("both services use %s", firstDir)
			}
			checkPeersFile(t, path, first)

			server.Close()
			writePeers(t, first, path) // now it is newer than the copy
			if got := runAlpha(t, second).Dir; got != secondDir {
				t.Errorf("without its server, the service uses %s, want %s", got, secondDir)
			}
		})
	}
}

func TestTwoServersOnOneHost(t *testing.T) {
	sim.IsolatedEnv(t)
	lists := make(map[string]*peers.Peers)
	for _, label := range []string{"web", "mail"} {
		list := labelledPair(t, label)
		server := serveList(t, list)
		runAlpha(t, list)
		server.Close()
		lists[server.URL] = list
	}

	if path, err := peers.Find(); err == nil {
		t.Errorf("a third service would find %s", path)
	}
	for url, list := range lists {
		t.Setenv("PEERS_SYNC_URL", url)
		runAlpha(t, list)
	}
}

// Without labels, a second service looks like the first one with a new server and new ports.
func TestServicesWithoutLabelsNeedTheirOwnDirectories(t *testing.T) {
	sim.IsolatedEnv(t)
	serveList(t, labelledPair(t, ""))
	first := sim.StartNode(t, kith.Config{Name: "alpha"})
	dir, list := first.Status().Dir, labelledPair(t, "")

	serveList(t, list)
	if _, err := kith.Start(t.Context(), kith.Config{Name: "alpha"}); !errors.Is(err, kith.ErrInUse) || !strings.Contains(err.Error(), "Config.Dir") {
		t.Errorf("beside the first service: %v", err)
	}
	sim.StartNode(t, kith.Config{Name: "alpha", Dir: t.TempDir()}).Close()

	first.Close()
	if got := runAlpha(t, list).Dir; got != dir {
		t.Errorf("with a new server and new ports, the node uses %s, want %s", got, dir)
	}
}

// A file that the search finds serves a new node until its server answers. Only a named file is a copy.
func TestFoundFileStandsInForServer(t *testing.T) {
	path := filepath.Join(sim.IsolatedEnv(t), ".fluidfs", "peers.json")
	list := labelledPair(t, "")
	writePeers(t, list, path)

	serveList(t, list).Close()
	dir := runAlpha(t, list).Dir

	changed := list.Clone()
	changed.Peers[1].Description = "changed"
	serveList(t, changed)
	checkPeersFile(t, runAlpha(t, list).PeersPath, changed)
	checkPeersFile(t, path, list)

	changed = changed.Clone()
	changed.Peers[1].Description = "changed again"
	serveList(t, changed)
	t.Setenv("PEERS_PATH", path)
	if got := runAlpha(t, list).Dir; got != dir {
		t.Errorf("with a named file, the node uses %s, want %s", got, dir)
	}
	checkPeersFile(t, path, changed)
}

func TestFileAppearsBesideServer(t *testing.T) {
	path := filepath.Join(sim.IsolatedEnv(t), "peers.json")
	list, other := labelledPair(t, ""), labelledPair(t, "")
	serveList(t, list)
	dir := runAlpha(t, list).Dir

	writePeers(t, other, path)
	if got := runAlpha(t, list).Dir; got != dir {
		t.Errorf("the node uses %s, want %s", got, dir)
	}
	checkPeersFile(t, path, other)
}

// A neighbour that runs as another user is installed later.
func TestUnusableFileAppearsBesideServer(t *testing.T) {
	for name, spoil := range map[string]func(path string) error{
		"another user's": func(path string) error { return os.Chown(path, 12345, 12345) },
		"out of reach":   func(path string) error { return errors.Join(os.Remove(path), os.Symlink(path, path)) },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(sim.IsolatedEnv(t), "peers.json")
			list, other := labelledPair(t, "mail"), labelledPair(t, "web")
			serveList(t, list)
			dir := runAlpha(t, list).Dir

			writePeers(t, other, path)
			if err := spoil(path); err != nil {
				t.Skip(err) // needs root
			}

			// The key of a new node may be beside the file.
			if _, err := kith.Start(t.Context(), kith.Config{Name: "alpha", Dir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), path) {
				t.Errorf("a new node: %v", err)
			}
			if got := runAlpha(t, list).Dir; got != dir {
				t.Errorf("the node uses %s, want %s", got, dir)
			}
		})
	}
}

// An observer does not store the path of its key, so each start must find the same key file.
func TestObserverKeepsKeyBesideNeighbour(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	key, list := clusterkey.New().Text(), sim.LoopbackPeers(t, "alpha")
	sim.StartNode(t, kith.Config{Name: "alpha", Peers: list, Key: key, Dir: t.TempDir()})
	serveList(t, list)
	writeKey := func(dir, key string) {
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "key"), []byte(key), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	observe := func(name string) { // fails with a wrong key
		t.Helper()
		sim.StartNode(t, kith.Config{Name: name, Observer: true}).Close()
	}

	writeKey(filepath.Dir(peers.Path()), key)
	observe("alone")

	path := filepath.Join(dir, "peers.json")
	writeKey(dir, clusterkey.New().Text())
	writePeers(t, labelledPair(t, "web"), path)
	observe("beside-neighbour")

	// A damaged file is no sign of a neighbour.
	writeKey(dir, key)
	writeKey(filepath.Dir(peers.Path()), clusterkey.New().Text())
	if err := errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	observe("beside-damaged-file")
}

func TestNoStartFromFileWithOtherLabel(t *testing.T) {
	writePeers(t, labelledPair(t, "web"), filepath.Join(sim.IsolatedEnv(t), "peers.json"))
	serveList(t, nil).Close()

	node, err := kith.Start(t.Context(), kith.Config{Name: "alpha", Cluster: "mail"})
	if err == nil {
		node.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "no earlier copy") {
		t.Errorf("error %v", err)
	}
}

func TestCopyKeepsStateDirectoryPrivate(t *testing.T) {
	dir := filepath.Join(sim.IsolatedEnv(t), "own")
	list := labelledPair(t, "")
	serveList(t, list)
	sim.StartNode(t, kith.Config{Name: "alpha", Dir: dir})

	checkPeersFile(t, filepath.Join(dir, "peers.json"), list)
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the directory: %v, error %v", info, err)
	}
}

func TestStandaloneWithMissingFileIgnoresServer(t *testing.T) {
	path := filepath.Join(sim.IsolatedEnv(t), "missing.json")
	serveList(t, labelledPair(t, ""))
	cfg := kith.Config{Standalone: true, PeersPath: path}
	if s := sim.StartNode(t, cfg).Status(); s.Sync != nil {
		t.Fatalf("the node follows %s", s.Sync.URL)
	}

	named := sim.StartNode(t, kith.Config{Name: "alpha", Standalone: true, PeersPath: path})
	if named.Status().Sync == nil {
		t.Fatal("a node with a name ignores its server")
	}
	named.Close()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if _, err := kith.Start(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "alpha (pid 1") { // it needs a name
		t.Errorf("a node that has lost its copy does not use the list of the server: %v", err)
	}
}

func TestStartBesidePredecessor(t *testing.T) {
	sim.IsolatedEnv(t)
	cfg := kith.Config{Name: "alpha", Peers: labelledPair(t, "")}
	predecessor := sim.StartNode(t, cfg)

	otherControl := cfg.Peers.Clone()
	otherControl.Peers[0].ControlPort = cfg.Peers.Peers[1].ControlPort
	otherControl.Peers = otherControl.Peers[:1]
	for what, cfg := range map[string]kith.Config{
		"state directory": cfg,
		"control port":    {Name: "alpha", Peers: cfg.Peers, Dir: t.TempDir()},
		"message port":    {Name: "alpha", Peers: otherControl, Dir: t.TempDir()},
	} {
		if _, err := kith.Start(t.Context(), cfg); !errors.Is(err, kith.ErrInUse) {
			t.Errorf("%s: %v", what, err)
		}
	}

	predecessor.Close()
	busy := httptest.NewServer(http.NotFoundHandler())
	defer busy.Close()
	_, err := httpapi.Start(t.Context(), sim.StartNode(t, cfg), httpapi.Config{HealthAddr: busy.Listener.Addr().String()})
	if !errors.Is(err, kith.ErrInUse) {
		t.Errorf("health port: %v", err)
	}
}
