package setup_test

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

func TestKeyLookup(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	path := filepath.Join(dir, "peers.json")
	writePeers(t, sim.LoopbackPeers(t, "solo"), path)
	file := func(name, text string, mode fs.FileMode) string {
		p := filepath.Join(dir, name)
		os.WriteFile(p, []byte(text), mode)
		os.Chmod(p, mode)
		return p
	}
	for _, tc := range []struct {
		name, config, env, beside string
		mode                      fs.FileMode
		want                      error
		encrypted                 bool
	}{
		{name: "none"},
		{name: "config", config: kith.NewKey(), encrypted: true},
		{name: "config wins", config: kith.NewKey(), env: "broken", encrypted: true},
		{name: "environment", env: kith.NewKey(), encrypted: true},
		{name: "environment wins", env: kith.NewKey(), beside: "broken", encrypted: true},
		{name: "beside", beside: kith.NewKey(), encrypted: true},
		{name: "bad config", config: "secret", want: kith.ErrKeyMalformed},
		{name: "bad environment", env: "broken", want: kith.ErrKeyMalformed},
		{name: "bad beside", beside: "broken", want: kith.ErrKeyMalformed},
		{name: "readable by all", beside: kith.NewKey(), mode: 0o644, want: kith.ErrKeyExposed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			os.Remove(filepath.Join(dir, "key"))
			if tc.mode == 0 {
				tc.mode = 0o600
			}
			if tc.env != "" {
				t.Setenv("KITH_KEY_FILE", file("other-key", tc.env, 0o600))
			}
			if tc.beside != "" {
				file("key", tc.beside, tc.mode)
			}
			node, err := kith.Start(t.Context(), kith.Config{Key: tc.config})
			if !errors.Is(err, tc.want) {
				t.Fatalf("got %v, want %v", err, tc.want)
			}
			if err == nil {
				defer node.Close()
				if node.Status().Encrypted != tc.encrypted {
					t.Errorf("encrypted: %v, want %v", !tc.encrypted, tc.encrypted)
				}
			}
		})
	}
	t.Setenv("KITH_KEY_FILE", filepath.Join(dir, "nowhere"))
	if _, err := kith.Start(t.Context(), kith.Config{}); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "KITH_KEY_FILE") {
		t.Errorf("missing $KITH_KEY_FILE: %v", err)
	}
}

// A cluster on several machines needs a key.
func TestKeyRequiredAcrossMachines(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	network := memnet.New(1)
	defer network.Close()
	list := &peers.Peers{}
	for i, name := range []string{"alpha", "bravo"} {
		addr := netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: addr.String(), Port: 7000})
	}
	path := filepath.Join(dir, "peers.json")
	writePeers(t, list, path)
	config := func(name string) kith.Config {
		p, _ := list.Get(name)
		return kith.Config{Name: name, Network: network.Host(netip.MustParseAddr(p.IPAddr))}
	}
	_, err := kith.Start(t.Context(), config("alpha"))
	if !errors.Is(err, kith.ErrNoKey) || !strings.Contains(err.Error(), "kith keygen --output "+filepath.Join(dir, "key")) {
		t.Errorf("without a key: %v; want ErrNoKey and the command that makes one", err)
	}
	insecure := config("alpha")
	insecure.Insecure = true
	node := sim.StartNode(t, insecure)
	if node.Status().Encrypted {
		t.Error("encrypted without a key")
	}
	node.Close()

	if err := os.WriteFile(filepath.Join(dir, "key"), []byte(kith.NewKey()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	alpha, bravo := sim.StartNode(t, config("alpha")), sim.StartNode(t, config("bravo"))
	if !alpha.Status().Encrypted {
		t.Error("the key beside the peers file was not used")
	}
	sim.AwaitView(t, alpha, "bravo", allAlive("bravo"))
	sim.AwaitView(t, bravo, "alpha", allAlive("alpha"))
}

// A node with the wrong key does not take part in bootstrap, does not disturb the cluster later, and all
// nodes report the cause.
func TestWrongKey(t *testing.T) {
	long.Test(t)
	wrong := true
	opts := kithtest.Options{Configure: func(name string, cfg *kith.Config) {
		if name == "charlie" && wrong {
			cfg.Key = kith.NewKey()
		}
	}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, 10*time.Second)
		sim.CheckError(t, "before bootstrap", c.Node("alpha").Ready(ctx), kith.NotDone, kith.ErrNoQuorum, "charlie", "cluster key differs")
		c.Kill("charlie")
		wrong = false
		c.Restart("charlie")
		sim.CheckCluster(t, c)
		c.Kill("charlie")
		wrong = true
		c.Restart("charlie")
		sim.MustSet(t, c.Node("alpha"), "k", "v")
		sim.AwaitProblem(t, c, c.Node("alpha"), "charlie", "cluster key differs")
		sim.AwaitProblem(t, c, c.Node("charlie"), "alpha", "cluster key differs", "no leader")
		ctx = sim.WithTimeout(t, 5*time.Second)
		_, err := c.Node("charlie").KV().Get(ctx, "k")
		sim.CheckError(t, "on the node with the wrong key", err, kith.NotDone, kith.ErrNoQuorum, "alpha", "bravo")
		c.Kill("charlie")
		wrong = false
		c.Restart("charlie")
		sim.CheckCluster(t, c)
		if got := sim.MustGet(t, c.Node("charlie"), "k"); got != "v" {
			t.Errorf("with the right key it reads %q", got)
		}
	})
}

// The key of a running cluster changes in three steps, in each of which the nodes restart one after another. They always reach each other:
// consensus, gossip and messages.
func TestKeyRotation(t *testing.T) {
	long.Test(t)
	keys := make(map[string]string)
	c := kithtest.Start(t, 3, kithtest.Options{Configure: func(name string, cfg *kith.Config) { cfg.Key = cmp.Or(keys[name], cfg.Key) }})
	key, err := clusterkey.Parse(c.Key())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes() {
		sim.HandleWhoami(t, n)
	}
	for step := range 3 {
		key, _ = key.Rotate()
		for _, name := range []string{"alpha", "bravo", "charlie"} {
			keys[name] = key.Text()
			c.Kill(name)
			sim.HandleWhoami(t, c.Restart(name))
			c.AwaitAlive()
			sim.CheckCluster(t, c)
			sim.CheckAllRequests(t, c)
			if t.Failed() {
				t.Fatalf("after the restart of %s in step %d", name, step+1)
			}
		}
	}
	if key.Text() == c.Key() {
		t.Error("the key is the former one")
	}
}

// A changed key file takes effect at a restart only: a new key at once would cut the node off.
func TestKeyUnchangedByPeersEdit(t *testing.T) {
	dir := sim.IsolatedEnv(t)
	path, key := filepath.Join(dir, "peers.json"), filepath.Join(dir, "key")
	list := sim.LoopbackPeers(t, "alpha", "bravo")
	writePeers(t, list, path)
	os.WriteFile(key, []byte(kith.NewKey()), 0o600)
	alpha, bravo := sim.StartNode(t, kith.Config{Name: "alpha"}), sim.StartNode(t, kith.Config{Name: "bravo"})
	sim.AwaitView(t, alpha, "bravo", allAlive("bravo"))
	os.WriteFile(key, []byte(kith.NewKey()), 0o600)
	more := list.Clone()
	more.Add(&peers.Peer{PID: 3, Name: "charlie", IPAddr: "127.0.0.1", Port: 1, ControlPort: 2})
	writePeers(t, more, path)
	ctx := sim.WithTimeout(t, time.Minute)
	before := sim.FindMember(bravo, "alpha").Since
	for change := range alpha.WatchPeers(ctx) {
		if len(change.Current.Peers) == 3 {
			break
		}
	}
	if m := sim.FindMember(bravo, "alpha"); m.Status != membership.StatusAlive || !m.Since.Equal(before) {
		t.Errorf("bravo sees alpha %v since %v; want it alive all the time", m.Status, m.Since)
	}
}

// With a key, names and tags cross the network encrypted; without one they are readable, which shows that
// the test would notice. The key is never logged.
func TestTrafficEncrypted(t *testing.T) {
	long.Test(t)
	for what, keyed := range map[string]bool{"key": true, "no key": false} {
		t.Run(what, func(t *testing.T) {
			var wire, logged process.Output
			key := ""
			kithtest.Virtual(t, 3, kithtest.Options{Configure: func(name string, cfg *kith.Config) {
				cfg.Network = recordingNetwork{cfg.Network, &wire}
				cfg.Tags = map[string]string{"motto": "correct-horse-battery"}
				cfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
				if !keyed {
					cfg.Key, cfg.Insecure = "", true
				}
			}}, func(t *testing.T, c *kithtest.Cluster) {
				key = c.Key()
				c.AwaitAlive()
				time.Sleep(time.Minute)
			})
			for _, word := range []string{"correct-horse-battery", "charlie"} {
				if clear := strings.Contains(wire.String(), word); clear == keyed {
					t.Errorf("%q crossed the network unencrypted: %v", word, clear)
				}
			}
			body := strings.TrimPrefix(key, "kith1-")
			raw, err := base64.RawURLEncoding.DecodeString(body)
			if err != nil {
				t.Fatal(err)
			}
			for _, form := range []string{body[:20], hex.EncodeToString(raw[:8]), base64.StdEncoding.EncodeToString(raw[:12])} {
				if strings.Contains(logged.String(), form) {
					t.Error("the key is in the log")
				}
			}
			if !strings.Contains(logged.String(), "listening") {
				t.Error("the log was not captured")
			}
		})
	}
}

// recordingNetwork records everything that a node sends.
type recordingNetwork struct {
	kith.Network
	*process.Output
}

func (n recordingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return recordingConn{conn, n.Output}, nil
}

func (n recordingNetwork) ListenPacket(ctx context.Context, addr string) (net.PacketConn, error) {
	conn, err := n.Network.ListenPacket(ctx, addr)
	if err != nil {
		return nil, err
	}
	return recordingPacketConn{conn, n.Output}, nil
}

type recordingConn struct {
	net.Conn
	*process.Output
}

func (c recordingConn) Write(b []byte) (int, error) { c.Output.Write(b); return c.Conn.Write(b) }

type recordingPacketConn struct {
	net.PacketConn
	*process.Output
}

func (c recordingPacketConn) WriteTo(b []byte, to net.Addr) (int, error) {
	c.Output.Write(b)
	return c.PacketConn.WriteTo(b, to)
}
