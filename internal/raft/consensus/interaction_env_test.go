package consensus

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
)

// env is a cluster of real replicas on simulated disks and a simulated network, in virtual time.
// The name of a node is one letter.
//
// Raft's election timeouts are random. To make runs deterministic, the network drops the pre-votes
// of all nodes but the one that the test lets campaign.
type env struct {
	t         *testing.T
	network   *memnet.Network
	began     time.Time
	cluster   *statepb.Cluster
	nodes     map[string]*envNode
	candidate atomic.Uint64 // Raft ID
	// supports has the feature level in the handshakes of nodes that pose as the previous release.
	supports map[string]uint64
	// configure changes the configuration of each node that starts. It may be nil.
	configure func(*Config)

	calls   []*envCall // that were not reported as finished yet
	callers sync.WaitGroup
}

type envNode struct {
	name        string
	id          uint64 // 0 for an observer
	incarnation uint64
	disk        *memdisk.Disk
	backup      *memdisk.Disk

	link         *link.Link
	replica      atomic.Pointer[Replica] // nil while it does not run
	gotSnapshots atomic.Bool
}

func newEnv(t *testing.T) *env {
	e := &env{t: t, network: memnet.New(1), began: time.Now(), nodes: make(map[string]*envNode)}
	t.Cleanup(func() {
		for _, n := range e.nodes {
			e.crash(n)
		}
		e.callers.Wait()
		e.network.Close()
	})
	return e
}

func (e *env) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func hostOf(name string) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, name[0]}) }

func addrOf(name string) string { return netip.AddrPortFrom(hostOf(name), 7000).String() }

func pidOf(name string) uint32 { return uint32(name[0]-'a') + 1 }

func (e *env) names() []string { return slices.Sorted(maps.Keys(e.nodes)) }

// add starts a new node: a member with this Raft ID, or an observer for 0.
func (e *env) add(name string, id uint64) {
	n := &envNode{name: name, id: id, disk: memdisk.New()}
	e.nodes[name] = n
	e.start(n)
}

func (e *env) start(n *envNode) {
	n.incarnation++
	l, err := link.Listen(e.t.Context(), link.Config{
		Network:     e.network.Host(hostOf(n.name)),
		Bind:        addrOf(n.name),
		Advertise:   hostOf(n.name),
		Cluster:     "test",
		Name:        n.name,
		Incarnation: n.incarnation,
		Feature:     cmp.Or(e.supports[n.name], state.Feature),
		OnStream:    func(conn net.Conn, hello link.Hello) { e.serve(n, conn, hello) },

		OldestFeature: min(cmp.Or(e.supports[n.name], state.Feature), state.BaseFeature),
	})
	e.check(err)
	l.Bind(testCluster, n.id)
	n.link = l

	dial := func(ctx context.Context, to *statepb.Member, addr string, purpose link.Purpose) (net.Conn, link.Identity, error) {
		return l.Dial(ctx, link.Call{Addr: cmp.Or(addr, addrOf(to.GetName())), Purpose: purpose, RaftID: to.GetRaftId()})
	}
	cfg := Config{
		Cluster:       e.cluster,
		Self:          n.id,
		Name:          n.name,
		PID:           pidOf(n.name),
		Incarnation:   n.incarnation,
		FS:            n.disk.Mount(),
		Dir:           "/state",
		Dial:          dial,
		Notifier:      new(Notifier),
		Clock:         func() time.Duration { return time.Since(e.began) },
		Log:           slog.New(slog.DiscardHandler),
		SessionTTL:    time.Hour,
		SegmentBytes:  64 << 10,
		SnapshotBytes: 32 << 10,
		TrailBytes:    4 << 10,
	}
	if e.configure != nil {
		e.configure(&cfg)
	}

	if n.id == 0 {
		n.replica.Store(Observe(cfg, ObserverConfig{
			Addr:  addrOf(n.name),
			First: link.Identity{Name: "a", RaftID: 1, Addr: netip.MustParseAddrPort(addrOf("a"))},
			Seek: func(context.Context) (net.Conn, link.Identity, error) {
				return nil, link.Identity{}, errors.New("no other contact")
			},
		}))
		return
	}

	r, err := Start(cfg)
	e.check(err)
	n.replica.Store(r)
}

// crash kills the process of a node, if it runs.
func (e *env) crash(n *envNode) {
	if r := n.replica.Swap(nil); r != nil {
		n.disk.Kill()
		e.network.Host(hostOf(n.name)).Kill()
		r.Close()
		n.link.Close()
	}
}

func (e *env) serve(n *envNode, conn net.Conn, hello link.Hello) {
	switch r := n.replica.Load(); {
	case r == nil:
		conn.Close()
	case hello.Purpose == link.Observe:
		r.ServeObserver(conn, hello)
	case hello.Purpose == link.Snapshot:
		n.gotSnapshots.Store(true)
		r.Serve(conn, hello)
	default:
		r.Serve(&voteFilter{Conn: conn, env: e, route: hello.Route(), frames: link.NewSmallFrameReader(conn, hello.Route())}, hello)
	}
}

// voteFilter is a connection from a member that loses its pre-votes, unless it may campaign.
type voteFilter struct {
	net.Conn
	env    *env
	route  link.Route
	frames *link.FrameReader
	passed bytes.Buffer
}

func (f *voteFilter) Read(p []byte) (int, error) {
	for f.passed.Len() == 0 {
		kind, body, err := f.frames.Read()
		if err != nil {
			return 0, err
		}

		if kind == link.KindRaft && f.env.candidate.Load() != f.route.From {
			if m, _ := decodeMessage(body); m.GetType() == pb.MsgPreVote {
				continue
			}
		}
		f.passed.Write(link.AppendFrame(nil, f.route, kind, body))
	}
	return f.passed.Read(p)
}
