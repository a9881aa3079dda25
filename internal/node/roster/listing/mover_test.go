package listing_test

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/listing"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// follower is a member whose leader is bravo.
type follower struct {
	listing.Cluster
	id string
}

func (f follower) ClusterID() string { return f.id }

func (follower) Status() kithtype.ConsensusStatus { return kithtype.ConsensusStatus{Leader: "bravo"} }

// listen opens a control port that accepts and counts all requests.
func listen(t *testing.T, network *memnet.Network, name, ip string, requests *atomic.Int32) *link.Link {
	l, err := link.Listen(t.Context(), link.Config{
		Network:     network.Host(netip.MustParseAddr(ip)),
		Bind:        ip + ":7000",
		Cluster:     "kith",
		Name:        name,
		Incarnation: 1,
		Feature:     state.Feature,
		OnPacket:    func([]byte, netip.AddrPort, time.Time) {},
		OnStream: func(conn net.Conn, _ link.Hello) {
			_ = link.Answer(t.Context(), conn, func(context.Context, []byte) []byte { // the caller may hang up
				requests.Add(1)
				return []byte("{}")
			})
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// Another cluster with the same names may have got the leader's address. It would move its own alpha.
func TestMoveAsksOnlyOwnCluster(t *testing.T) {
	own, other := strings.Repeat("a", 32), strings.Repeat("b", 32)
	list := &peers.Peers{Peers: []*peers.Peer{
		{PID: 1, Name: "alpha", IPAddr: "10.0.0.1", Port: 6000},
		{PID: 2, Name: "bravo", IPAddr: "10.0.0.2", Port: 6000},
	}}

	for cluster, want := range map[string]int32{own: 1, other: 0} {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New(1)
			t.Cleanup(func() { network.Close() })

			var requests atomic.Int32
			listen(t, network, "bravo", "10.0.0.2", &requests).Bind(cluster, 2)
			alpha := listing.Node{
				Name:    "alpha",
				Peers:   list.Clone,
				Cluster: follower{id: own},
				Link:    listen(t, network, "alpha", "10.0.0.9", &requests),
				Log:     slog.New(slog.DiscardHandler),
			}
			alpha.Link.Bind(own, 1)

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			listing.NewMover(listing.NewRegistrar(ctx, alpha)).PublishAddress(ctx, "10.0.0.9", nil)
			if got := requests.Load(); got != want {
				t.Errorf("bravo of cluster %s has got %d requests, want %d", cluster, got, want)
			}
		})
	}
}
