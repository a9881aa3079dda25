package setup_test

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

func TestThreeNodesOnLoopback(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	writePeers(t, sim.LoopbackPeers(t, "alpha", "bravo", "charlie"), filepath.Join(dir, "peers.json"))
	alpha := sim.StartNode(t, kith.Config{Name: "alpha"})
	var missing []string
	for _, m := range alpha.Status().Missing {
		missing = append(missing, m.Name)
	}
	if strings.Join(missing, " ") != "bravo charlie" {
		t.Errorf("alpha lists %q as missing, want bravo and charlie", missing)
	}
	if want := filepath.Join(dir, "state", "kith", "alpha"); alpha.Status().Dir != want {
		t.Errorf("state directory %q, want %q", alpha.Status().Dir, want)
	}
	if info, err := os.Stat(alpha.Status().Dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("state directory: %v, %v; want mode 0700", info, err)
	}
	bravo := sim.StartNode(t, kith.Config{PID: 2})
	charlie := sim.StartNode(t, kith.Config{Name: "charlie", PID: 3})
	for _, node := range []*kith.Node{alpha, bravo, charlie} {
		sim.AwaitView(t, node, "all three", allAlive("alpha", "bravo", "charlie"))
		if err := node.Ready(t.Context()); err != nil {
			t.Error(err)
		}
		if s := node.Status(); !s.Healthy() || s.Alive != 3 {
			t.Errorf("%s has problems: %q", node.Name(), s.Problems)
		}
	}
}

func TestOwnPeerDetection(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "peers.json")
	list := sim.LoopbackPeers(t, "alpha", "bravo", "charlie")
	for i, p := range list.Peers {
		p.IPAddr = netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)}).String() // not an address of this machine
	}
	list.Peers[1].Hostname = host
	list.Peers[1].IPAddr = "127.0.0.1"
	writePeers(t, list, path)
	if node := sim.StartNode(t, kith.Config{}); node.Name() != "bravo" {
		t.Errorf("by host name: %s, want bravo", node.Name())
	}
	list.Peers[1].Hostname = ""
	writePeers(t, list, path)
	if node, err := kith.Start(t.Context(), kith.Config{Dir: t.TempDir()}); err == nil {
		node.Close()
		t.Error("a second node with the same name and port started")
	}
	for name, tc := range map[string]struct {
		cfg  kith.Config
		want string
	}{
		"wrong name":          {kith.Config{Name: "zulu"}, `no peer named "zulu"; the list has: alpha (pid 1, 198.51.100.1), bravo`},
		"wrong pid":           {kith.Config{PID: 9}, "no peer with PID 9"},
		"name of another PID": {kith.Config{Name: "alpha", PID: 2}, `no peer named "alpha" and with PID 2`},
		"prefix of name":      {kith.Config{Name: "alph"}, "alpha (pid 1"},
	} {
		_, err := kith.Start(t.Context(), tc.cfg)
		if !errors.Is(err, kith.ErrNoMatchingPeer) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v\nwant ErrNoMatchingPeer with %q", name, err, tc.want)
		}
	}
	writePeers(t, sim.LoopbackPeers(t, "alpha", "bravo"), path)
	_, err = kith.Start(t.Context(), kith.Config{})
	if !errors.Is(err, kith.ErrNoMatchingPeer) || !strings.Contains(err.Error(), "2 peers") || !strings.Contains(err.Error(), "bravo (pid 2") {
		t.Errorf("two candidates: %v; want ErrNoMatchingPeer that lists them", err)
	}
	for i, p := range list.Peers {
		p.IPAddr = netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)}).String()
	}
	writePeers(t, list, path)
	if _, err := kith.Start(t.Context(), kith.Config{}); !errors.Is(err, kith.ErrNoMatchingPeer) {
		t.Errorf("no candidate: %v; want ErrNoMatchingPeer", err)
	}
}

// A node starts although its own domain name does not resolve yet.
func TestOwnNameUnresolvable(t *testing.T) {
	sim.IsolatedEnv(t)
	list := &peers.Peers{Peers: []*peers.Peer{{PID: 1, Name: "solo", Domain: "solo.invalid", Port: ports.Reserve(t)}}}
	node := sim.StartNode(t, kith.Config{Peers: list, Name: "solo", Key: kith.NewKey(), Network: noDNS{}})
	if err := node.Ready(t.Context()); err != nil {
		t.Error(err)
	}
}

// noDNS is the system's network with a resolver that finds no names.
type noDNS struct{ link.System }

func (noDNS) Resolve(context.Context, string) ([]netip.Addr, error) {
	return nil, errors.New("no such host")
}

func TestInvalidPeersFile(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	path := filepath.Join(dir, "list.json")
	var invalid *peers.InvalidError
	for name, tc := range map[string]struct {
		content string
		want    func(error) bool
	}{
		"missing": {"", func(err error) bool { return errors.Is(err, fs.ErrNotExist) }},
		"broken":  {`{"replicas": [`, func(err error) bool { return errors.As(err, &invalid) }},
		"several errors": {`{"replicas": [{"pid":1,"name":"a","ip_address":"127.0.0.1","port":0},{"pid":1,"name":"a","ip_address":"?","port":1}]}`,
			func(err error) bool { return errors.As(err, &invalid) && len(invalid.Faults) >= 4 }},
	} {
		if tc.content != "" {
			os.WriteFile(path, []byte(tc.content), 0o644)
		}
		for how, cfg := range map[string]kith.Config{"config": {PeersPath: path}, "environment": {}} {
			if how == "environment" {
				os.Setenv("PEERS_PATH", path) // restored by sim.IsolatedEnv
			}
			_, err := kith.Start(t.Context(), cfg)
			if err == nil || !tc.want(err) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s, %s: %v", name, how, err)
			}
			os.Setenv("PEERS_PATH", "")
		}
		os.Remove(path)
	}
}

func TestInvalidNodeNames(t *testing.T) {
	sim.IsolatedEnv(t)
	for _, name := range []string{"a b", "ä", "x/y", strings.Repeat("n", 200), "\x00"} {
		if node, err := kith.Start(t.Context(), kith.Config{Name: name, Standalone: true}); err == nil {
			node.Close()
			t.Errorf("the name %q was accepted", name)
		}
	}
}

func TestConfigReportsAllErrors(t *testing.T) {
	_, err := kith.Start(t.Context(), kith.Config{
		Peers: &peers.Peers{}, PeersPath: "x", Cluster: strings.Repeat("c", 256), Key: "k",
		Timing: kith.Timing{ProbeInterval: time.Second, ProbeTimeout: time.Minute},
	})
	for _, want := range []string{"PeersPath", "Cluster", "Key", "ProbeTimeout"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not name %s: %v", want, err)
		}
	}
}

// Changes to Config after Start have no effect on the node.
func TestConfigIsCopied(t *testing.T) {
	list := sim.LoopbackPeers(t, "solo")
	tags := map[string]string{"zone": "a"}
	node := sim.StartNode(t, kith.Config{Name: "solo", Peers: list, Tags: tags})
	list.Peers[0].Name = "changed"
	tags["zone"] = "changed"
	node.Peers().Peers[0].Name = "changed too"
	if got := node.Peers().Peers[0].Name; got != "solo" || node.Name() != "solo" {
		t.Errorf("the node is %q, its list has %q", node.Name(), got)
	}
	if m := node.Members()[0]; m.Tags["zone"] != "a" {
		t.Errorf("tags: %v", m.Tags)
	}
}

func TestPortInUse(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 1, kithtest.Options{})
	list := c.Peers()
	list.Peers[0].Name = "impostor"
	_, err := kith.Start(t.Context(), kith.Config{Name: "impostor", Peers: list})
	if err == nil || !strings.Contains(err.Error(), c.Node("alpha").Status().ControlAddr.String()) {
		t.Errorf("got %v; want an error that names the address", err)
	}
}

// A start waits for at most one answer, and up to 3 s if no peer answers.
func TestStartDuration(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Absent: []string{"alpha"}}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		c.Network().Isolate(c.Addr("charlie"))
		begin := time.Now()
		c.Restart("alpha")
		if took := time.Since(begin); took > 100*time.Millisecond {
			t.Errorf("start with bravo reachable took %v", took)
		}
		c.Kill("alpha")
		c.Network().Isolate(c.Addr("bravo"))
		begin = time.Now()
		c.Restart("alpha")
		if took := time.Since(begin); took != 3*time.Second {
			t.Errorf("start without any reachable peer took %v, want 3 s", took)
		}
		c.Kill("alpha")
		ctx, cancel := context.WithCancelCause(t.Context())
		enough := errors.New("enough")
		time.AfterFunc(time.Second, func() { cancel(enough) })
		cfg := kith.Config{Name: "alpha", Peers: c.Peers(), Key: c.Key(), Dir: t.TempDir(), Network: c.Network().Host(c.Addr("alpha"))}
		if node, err := kith.Start(ctx, cfg); !errors.Is(err, enough) {
			node.Close()
			t.Errorf("start with a cancelled context: %v", err)
		}
	})
}

// Without Config.Logger only warnings are logged, to slog.Default.
func TestDefaultLogger(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	var log process.Output
	before := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	defer slog.SetDefault(before)
	writePeers(t, sim.LoopbackPeers(t, "other"), filepath.Join(dir, "peers.json")) // the node warns that it ignores the file
	sim.StartNode(t, kith.Config{Name: "alpha"}).Close()
	text := log.String()
	if !strings.Contains(text, "level=WARN") || !strings.Contains(text, filepath.Join(dir, "peers.json")) || strings.Contains(text, "level=INFO") {
		t.Errorf("logged: %s", text)
	}
}

// The first call that has to wait for missing peers logs their names within a second.
func TestWaitForPeersLogged(t *testing.T) {
	long.Test(t)
	var log process.Output
	opts := kithtest.Options{Absent: []string{"charlie"}, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		time.Sleep(time.Minute)
		if strings.Contains(log.String(), "calls wait") {
			t.Error("logged before any call waited")
		}
		ctx := sim.WithTimeout(t, time.Second)
		if err := c.Node("alpha").Ready(ctx); !errors.Is(err, kith.ErrNoQuorum) {
			t.Errorf("ready without charlie: %v", err)
		}
		if text := log.String(); !strings.Contains(text, "calls wait") || !strings.Contains(text, "charlie") {
			t.Errorf("logged: %s", text)
		}
	})
}

func TestStartNamesVariableInQuotes(t *testing.T) {
	for variable, value := range map[string]string{
		"PEERS_SYNC_URL": `"http://localhost/peers.json"`,
		"PEERS_PATH":     "'/missing/peers.json'",
		"KITH_KEY_FILE":  `"/missing/cluster.key"`,
	} {
		t.Run(variable, func(t *testing.T) {
			sim.IsolatedEnv(t)
			t.Setenv(variable, value)
			cfg := kith.Config{Name: "alpha"}
			if variable == "KITH_KEY_FILE" {
				cfg.Peers = sim.LoopbackPeers(t, "alpha")
			}

			node, err := kith.Start(t.Context(), cfg)
			if err == nil {
				node.Close()
			}
			if err == nil || !strings.Contains(err.Error(), "$"+variable) || !strings.Contains(err.Error(), "in quotes") {
				t.Errorf("the error is %v", err)
			}
		})
	}
}
