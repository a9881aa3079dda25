package setup_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

// Two clusters whose peers lists are merged by mistake stay separate, keep their state and report each other.
func TestTwoClustersStayApart(t *testing.T) {
	long.Costly(t)
	first, second := []string{"alpha"}, []string{"bravo", "charlie", "delta"}
	apart := func(name string, cfg *kith.Config) {
		own := second
		if slices.Contains(first, name) {
			own = first
		}
		kept := cfg.Peers.Peers[:0:0]
		for _, p := range cfg.Peers.Peers {
			if slices.Contains(own, p.Name) {
				kept = append(kept, p)
			}
		}
		cfg.Peers.Peers = kept
	}
	kithtest.Virtual(t, 4, kithtest.Options{Configure: apart}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.MustSet(t, c.Node("alpha"), "whose", "first")
		sim.MustSet(t, c.Node("bravo"), "whose", "second")
		one, two := c.Node("alpha").Status().Consensus.ClusterID, c.Node("bravo").Status().Consensus.ClusterID
		if one == two || one == "" {
			t.Fatalf("clusters %q and %q", one, two)
		}
		c.SetPeers(c.Peers())
		c.AwaitAlive() // gossip connects them
		sim.AwaitProblem(t, c, c.Node("alpha"), "bravo", two, "remove")
		sim.AwaitProblem(t, c, c.Node("bravo"), "alpha", one, "remove")
		sim.AwaitProblem(t, c, c.Node("delta"), "alpha", one, "remove")
		time.Sleep(time.Minute)
		for _, name := range kithtest.Names(4) {
			want, cluster := "second", two
			if name == "alpha" {
				want, cluster = "first", one
			}
			for range 2 { // also after a restart
				n := c.Node(name)
				if got := sim.MustGet(t, n, "whose"); got != want || n.Status().Consensus.ClusterID != cluster {
					t.Errorf("%s reads %q in cluster %s", name, got, n.Status().Consensus.ClusterID)
				}
				sim.MustSet(t, n, "by/"+name, "x")
				c.Kill(name)
				c.Restart(name)
				c.SetPeers(c.Peers())
				if err := c.Node(name).Ready(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		// Each side gets its own list again.
		for _, n := range c.Nodes() {
			cfg := kith.Config{Peers: c.Peers()}
			apart(n.Name(), &cfg)
			if err := n.SetPeers(t.Context(), cfg.Peers); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes() {
			c.Await(n.Name()+" to have no problems", func() bool {
				return !strings.Contains(strings.Join(n.Status().Problems, " "), "cluster")
			})
		}
	})
}

// Random bytes from 50 hosts without a key do not disturb the cluster.
func TestGarbageOnControlPort(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.CheckCluster(t, c)
		chance := rand.New(rand.NewPCG(2, 0))
		for i := range 50 {
			host := c.Network().Host(netip.AddrFrom4([4]byte{10, 0, 8, byte(i + 1)}))
			socket, err := host.ListenPacket(t.Context(), ":1000")
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range c.Nodes() {
				at := n.Status().ControlAddr
				for range 4 {
					conn, err := host.Dial(t.Context(), at.String())
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
					b := make([]byte, 1+chance.IntN(5000))
					for j := range b {
						b[j] = byte(chance.Uint32())
					}
					conn.SetDeadline(time.Now().Add(time.Second))
					conn.Write(b) // may be refused before all is sent
					socket.WriteTo(b, net.UDPAddrFromAddrPort(at))
				}
			}
		}
		sim.CheckCluster(t, c)
		for _, n := range c.Nodes() {
			if s := n.Status(); !s.Healthy() || s.Alive != 3 {
				t.Errorf("%s sees %d nodes and has problems: %q", n.Name(), s.Alive, s.Problems)
			}
		}
	})
}

// Invalid frames from a host that has the cluster key and poses as a member close its connection, and change
// neither the state nor the membership of the cluster.
func TestGarbageFrames(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.CheckCluster(t, c)
		chance := rand.New(rand.NewPCG(1, 0))
		randomBody := func(n int) []byte {
			b := make([]byte, n)
			for i := range b {
				b[i] = byte(chance.Uint32())
			}
			return b
		}
		fake := fakePeer(t, c, "bravo")
		defer fake.Close()
		id := c.Node("bravo").Status().Consensus
		for _, victim := range []string{"alpha", "charlie"} { // one of them is a follower
			to := c.Node(victim).Status().Consensus.RaftID
			route := link.Route{Tag: link.TagOf(id.ClusterID), From: id.RaftID, To: to}
			frame := func(kind link.Kind, body []byte) []byte { return link.AppendFrame(nil, route, kind, body) }
			for what, tc := range map[string]struct {
				purpose link.Purpose
				bytes   []byte
			}{
				"random bytes":             {link.Raft, append([]byte{0, 0, 4, 0}, randomBody(4096)...)},
				"length of 4 GiB":          {link.Raft, append([]byte{255, 255, 255, 255}, randomBody(4096)...)},
				"length of zero":           {link.Raft, make([]byte, 64)},
				"for another member":       {link.Raft, link.AppendFrame(nil, link.Route{Tag: route.Tag, From: id.RaftID, To: to + 100}, link.KindRaft, nil)},
				"for another cluster":      {link.Raft, link.AppendFrame(nil, link.Route{From: id.RaftID, To: to}, link.KindRaft, nil)},
				"random messages":          {link.Raft, frame(link.KindRaft, randomBody(1000))},
				"the highest term":         {link.Raft, frame(link.KindRaft, encodeHeartbeat(id.RaftID, to, math.MaxUint64, 0))},
				"a term far ahead":         {link.Raft, frame(link.KindRaft, encodeHeartbeat(id.RaftID, to, 1<<40, 0))},
				"a commit index far ahead": {link.Raft, frame(link.KindRaft, encodeHeartbeat(id.RaftID, to, id.Term+1, 1<<40))},
				"random proposals":         {link.Raft, frame(link.KindPropose, randomBody(1000))},
				"random renewal":           {link.Raft, frame(link.KindRenew, randomBody(100))},
				"random renewal answer":    {link.Raft, frame(link.KindRenewed, randomBody(100))},
				"random snapshot":          {link.Snapshot, frame(link.KindSnapshot, randomBody(1000))},
				"snapshot without header":  {link.Snapshot, frame(link.KindRaft, nil)},
				"snapshot of 2^64 bytes":   {link.Snapshot, frame(link.KindSnapshot, bytes.Repeat([]byte{255}, 300))},
				"random bootstrap request": {link.Bootstrap, link.AppendFrame(nil, link.Route{}, link.KindQuestion, randomBody(1000))},
				"empty bootstrap request":  {link.Bootstrap, link.AppendFrame(nil, link.Route{}, link.KindQuestion, nil)},
			} {
				conn, _, err := fake.Dial(t.Context(), link.Call{
					Name: victim, Addr: c.Node(victim).Status().ControlAddr.String(), Purpose: tc.purpose, RaftID: to,
				})
				if err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				began := time.Now()
				conn.SetDeadline(began.Add(time.Minute))
				conn.Write(tc.bytes) // may be refused before all is sent
				io.Copy(io.Discard, conn)
				if time.Since(began) > 30*time.Second {
					t.Errorf("%s: %s did not close the connection", what, victim)
				}
				conn.Close()
			}
			// The connection closes in the middle of a frame.
			conn, _, err := fake.Dial(t.Context(), link.Call{
				Name: victim, Addr: c.Node(victim).Status().ControlAddr.String(), Purpose: link.Raft, RaftID: to,
			})
			if err != nil {
				t.Fatal(err)
			}
			whole := frame(link.KindPropose, randomBody(100))
			conn.Write(whole[:len(whole)/2])
			conn.Close()
		}
		sim.CheckCluster(t, c)
		for _, n := range c.Nodes() {
			if keys := sim.LocalKeys(t, n, ""); len(keys) != 1 {
				t.Errorf("%s holds %v", n.Name(), keys)
			}
			if s := n.Status(); !s.Healthy() {
				t.Errorf("%s has problems: %q", n.Name(), s.Problems)
			}
		}
	})
}

// fakePeer listens on a host of its own and dials as the member called name, with the cluster key.
func fakePeer(t *testing.T, c *kithtest.Cluster, name string) *link.Link {
	t.Helper()
	key, err := clusterkey.Parse(c.Key())
	if err != nil {
		t.Fatal(err)
	}
	s := c.Node(name).Status()
	l, err := link.Listen(t.Context(), link.Config{
		Network: c.Network().Host(netip.MustParseAddr("10.0.9.9")), Bind: ":9", Advertise: c.Addr(name),
		Cluster: s.Cluster, Name: name, Incarnation: uint64(s.Incarnation), Feature: s.Consensus.FeatureLevel, Key: key,
		OnStream: func(conn net.Conn, _ link.Hello) { conn.Close() },
		OnPacket: func([]byte, netip.AddrPort, time.Time) {},
		Log:      slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	l.Bind(s.Consensus.ClusterID, s.Consensus.RaftID)
	return l
}

// encodeHeartbeat encodes a heartbeat as a leader sends it.
func encodeHeartbeat(from, to, term, commit uint64) []byte {
	m := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &from, To: &to, Term: &term, Commit: &commit}
	encoded, _ := proto.Marshal(m)
	return encoded
}

// Nodes of a release without a common protocol version are refused, and both sides report which is older.
func TestFutureVersion(t *testing.T) {
	open := func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }
	kithtest.Virtual(t, 3, kithtest.Options{Configure: open}, func(t *testing.T, c *kithtest.Cluster) {
		sim.CheckCluster(t, c)
		at := c.Node("charlie").Status().ControlAddr
		c.Kill("charlie")
		host := c.Network().Host(c.Addr("charlie"))
		listener, err := host.Listen(t.Context(), fmt.Sprint(":", at.Port()))
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				io.ReadFull(conn, make([]byte, 6))
				no := `{"v":9,"oldest":9,"cluster":"kith","name":"charlie","refused":{"code":"version","text":"charlie speaks versions 9 to 9, you speak 1 to 1: update the older one"}}`
				conn.Write(append(binary.BigEndian.AppendUint16([]byte("KITH"), uint16(len(no))), no...))
				conn.Close()
			}
		}()
		conn, err := host.Dial(t.Context(), c.Node("alpha").Status().ControlAddr.String())
		if err != nil {
			t.Fatal(err)
		}
		answer := sendHello(t, conn, fmt.Sprintf(`{"v":9,"oldest":9,"cluster":"kith","name":"charlie","addr":%q,"to":"alpha","for":"raft"}`, at))
		conn.Close()
		for _, word := range []string{`"code":"version"`, "alpha speaks versions 2 to 2", "you speak 9 to 9", "update the older one"} {
			if !strings.Contains(answer, word) {
				t.Errorf("the answer does not contain %q: %s", word, answer)
			}
		}
		c.AwaitSeen("charlie", membership.StatusFailed)
		sim.AwaitProblem(t, c, c.Node("alpha"), "charlie", "you speak 1 to 1", "update the older one")
		sim.CheckCluster(t, c)
		listener.Close()
		<-done
		c.Restart("charlie")
		sim.CheckCluster(t, c)
	})
}

// sendHello sends a handshake with the given JSON and returns the JSON of the answer.
func sendHello(t *testing.T, conn net.Conn, hello string) string {
	t.Helper()
	conn.SetDeadline(time.Now().Add(time.Minute))
	b := binary.BigEndian.AppendUint16([]byte("KITH"), uint16(len(hello)))
	if _, err := conn.Write(append(b, hello...)); err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(conn)
	if err != nil || len(answer) < 6 {
		t.Fatalf("answered %q, %v", answer, err)
	}
	return string(answer[6:])
}
