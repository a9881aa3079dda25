package endpoint_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/locate"
	"github.com/kith-go/kith/kithtest/memnet"
)

var production, staging = strings.Repeat("a", 32), strings.Repeat("b", 32)

// member answers requests to join with its replies, and repeats the last one.
type member struct {
	link                *link.Link
	requests, greetings atomic.Int32
}

func startMember(t *testing.T, network *memnet.Network, n int, name, clusterID string, replies ...peerlist.JoinReply) *member {
	t.Helper()
	m := new(member)
	serve := func(conn net.Conn, hello link.Hello) {
		if hello.To != "" {
			m.greetings.Add(1)
		}
		link.Answer(t.Context(), conn, func(context.Context, []byte) []byte {
			answer, _ := json.Marshal(replies[min(int(m.requests.Add(1)), len(replies))-1])
			return answer
		})
	}

	l, err := link.Listen(t.Context(), link.Config{
		Network:  network.Host(addr(n)),
		Bind:     contact(n),
		Cluster:  "kith",
		Name:     name,
		Feature:  2,
		OnStream: serve,
		OnPacket: func([]byte, netip.AddrPort, time.Time) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	l.Bind(clusterID, uint64(n))
	m.link = l
	return m
}

func TestJoin(t *testing.T) {
	accept := peerlist.JoinReply{Peers: listAt(1, 2, 3)}
	busy, refuse := peerlist.Reject(true, "no leader"), peerlist.Reject(false, "in memory")
	reject := peerlist.RejectEverywhere(errors.New("the list is full"))

	for _, tc := range []struct {
		name     string
		contacts [][]peerlist.JoinReply // nil is a silent host
		err      string
		limit    time.Duration
	}{
		{"silent contact", [][]peerlist.JoinReply{nil, {accept}}, "", time.Second},
		{"one refuses", [][]peerlist.JoinReply{{refuse}, {accept}}, "", time.Second},
		{"busy at first", [][]peerlist.JoinReply{{busy, busy, accept}}, "", 5 * time.Second},
		{"rejected", [][]peerlist.JoinReply{{reject}, {accept}}, "the list is full", time.Second},
		{"all refuse", [][]peerlist.JoinReply{{refuse}, {refuse}}, "in memory", time.Second},
		{"all silent", [][]peerlist.JoinReply{nil}, "no answer", 10 * time.Second},
		{"always busy", [][]peerlist.JoinReply{{busy}}, "no leader", time.Minute},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withNetwork(t, func(t *testing.T, network *memnet.Network) {
				var contacts []string
				for i, replies := range tc.contacts {
					contacts = append(contacts, contact(i+1))
					if replies == nil {
						network.Host(addr(i + 1)).PowerOff()
					} else {
						startMember(t, network, i+1, "member", production, replies...)
					}
				}

				cfg, began := machine(network, 9), time.Now()
				list, err := cfg.Join(t.Context(), contacts, 0, locate.Run{})
				if took := time.Since(began); took > tc.limit {
					t.Errorf("it took %v", took)
				}
				if tc.err == "" && (err != nil || len(list.Peers) != 3 || cfg.Joined != production || cfg.Name != "machine") {
					t.Errorf("%s has joined %q: %v", cfg.Name, cfg.Joined, err)
				}
				if tc.err != "" && (err == nil || !strings.Contains(err.Error(), tc.err)) {
					t.Errorf("error %v, want %q", err, tc.err)
				}
			})
		})
	}
}

// A member whose contacts do not help starts with its last list. Meanwhile it greets its peers, and
// it asks no other cluster.
func TestRejoin(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		cfg, list := machine(network, 2), listAt(1, 2)
		cfg.Name = "bravo"
		run := locate.Run{Name: "bravo", Dir: cfg.Dir, Base: peerlist.Base{Read: list}, ClusterID: production}

		alpha := startMember(t, network, 1, "alpha", "")
		foreign := startMember(t, network, 3, "charlie", staging, peerlist.JoinReply{Peers: listAt(11, 12, 3)})
		network.Host(addr(4)).PowerOff()

		got, err := cfg.Join(t.Context(), []string{contact(3), contact(4)}, 0, run)
		if err != nil || !peerlist.Same(got, list) || cfg.Joined != "" {
			t.Errorf("it has joined %q with %v: %v", cfg.Joined, got, err)
		}
		if alpha.greetings.Load() == 0 || foreign.requests.Load() > 0 {
			t.Errorf("%d greetings, and %d requests to the other cluster", alpha.greetings.Load(), foreign.requests.Load())
		}
	})
}

// A contact can become a member between the handshake and its answer. An observer needs the cluster
// ID.
func TestObserveWaitsForClusterID(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		alpha := startMember(t, network, 1, "alpha", "", peerlist.JoinReply{Peers: listAt(1)})
		time.AfterFunc(time.Second, func() { alpha.link.Bind(production, 1) })

		cfg := machine(network, 9)
		if _, err := cfg.Observe(t.Context(), []string{contact(1)}, nil, 7000); err != nil || cfg.Joined != production {
			t.Errorf("it observes %q: %v", cfg.Joined, err)
		}
	})
}

// An observer prefers the cluster that knows the other peers of its list, but that list may be
// outdated.
func TestObserve(t *testing.T) {
	for want, replies := range map[string][]peerlist.JoinReply{
		production: {peerlist.Reject(true, "no leader"), {Peers: listAt(1, 2, 3)}},
		staging:    {peerlist.Reject(true, "no leader")},
	} {
		withNetwork(t, func(t *testing.T, network *memnet.Network) {
			startMember(t, network, 1, "alpha", production, replies...)
			startMember(t, network, 3, "charlie", staging, peerlist.JoinReply{Peers: listAt(11, 12, 3)})

			cfg := machine(network, 9)
			if _, err := cfg.Observe(t.Context(), nil, listAt(1, 2, 3), 7000); err != nil || cfg.Joined != want {
				t.Fatalf("it observes %q, want %q: %v", cfg.Joined, want, err)
			}
			if self := cfg.Observer; self.Host() != "10.0.0.9" || !strings.HasPrefix(self.Name, "machine-") {
				t.Errorf("its entry is %v", self)
			}
		})
	}
}
