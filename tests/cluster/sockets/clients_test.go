package sockets_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/node/clientlist"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

func adminOn(c *kithtest.Cluster, node string) clientlist.Admin {
	return clientlist.Admin{Node: c.Node(node), Self: node}
}

// dial opens a connection to a node's message port.
func dial(t *testing.T, c *kithtest.Cluster, node string) net.Conn {
	address := netip.AddrPortFrom(c.Addr(node), c.Node(node).Self().Port)
	conn := sim.NoError(c.Network().Host(kithtest.ClientAddr()).Dial(sim.WithTimeout(t, time.Minute), address.String()))
	t.Cleanup(func() { conn.Close() })
	return conn
}

// connectWith connects a REQ socket that has keys of its own.
func connectWith(t *testing.T, c *kithtest.Cluster, node string, keys clusterkey.CurvePair) (*zmtp.Socket, error) {
	server := sim.NoError(clusterkey.Parse(c.Key())).CurveServer().Public
	return zmtp.NewSocket(sim.WithTimeout(t, time.Minute), dial(t, c, node), zmtp.SocketConfig{Type: zmtp.REQ, ServerKey: server, Keys: keys})
}

// Handlers see the name of an added client, however its request reaches them. A removal closes the
// client's connections, but not those of the same name in the settings.
func TestAddedClient(t *testing.T) {
	kithtest.Virtual(t, 3, options(), func(t *testing.T, c *kithtest.Cluster) {
		ctx, bravo := sim.WithTimeout(t, time.Hour), c.Node("bravo")
		who := replyWith(func(m transport.Message) []byte { return []byte(m.Peer + "/" + m.Client) })
		sim.Must(t, bravo.Handle("who", who))
		sim.NoError(bravo.Group("db").Join(ctx))
		go bravo.Shards("users", 1).Run(bravo.Context(), func(_ context.Context, s *shard.Shard) error { //nolint:errcheck // it ends with the node
			s.Handle(who)
			<-s.Draining()
			return nil
		})
		time.Sleep(5 * time.Second)

		keys := clusterkey.NewCurvePair()
		sim.NoError(adminOn(c, "charlie").Add(ctx, "desk", keys.Public))
		var sockets []*zmtp.Socket
		for _, node := range []string{"alpha", "bravo"} {
			req := sim.NoError(connectWith(t, c, node, keys))
			sockets = append(sockets, req)
			for _, option := range []string{"timeout=1s", "node=bravo", "leader=db", "shard=users"} {
				if status, body := request(ctx, req, "who", "", option); body != "/desk" {
					t.Errorf("through %s with %s: %s: %s", node, option, status, body)
				}
			}
			if status, body := request(ctx, req, clientlist.Subject, "", "node=charlie"); status == "ok" {
				t.Errorf("a client can list the others: %s", body)
			}
		}

		configured := connect(t, c, "alpha", zmtp.REQ)
		list := sim.NoError(adminOn(c, "charlie").List(ctx))
		if got, want := fmt.Sprint(list.Clients), "[{desk "+keys.Public+" [alpha bravo charlie] map[alpha:2 bravo:1]}]"; got != want {
			t.Errorf("the list is %s, want %s", got, want)
		}

		sim.NoError(adminOn(c, "charlie").Remove(ctx, "desk"))
		for _, req := range sockets {
			if status, _ := request(ctx, req, "who"); status != "" {
				t.Errorf("a removed client gets %q", status)
			}
		}
		if status, body := request(ctx, configured, "who"); status != "ok" {
			t.Errorf("the client of the settings: %s: %s", status, body)
		}
		if _, err := connectWith(t, c, "alpha", keys); !errors.Is(err, transport.ErrNotAdmitted) {
			t.Errorf("a removed client connects: %v", err)
		}
	})
}

// A node that starts without a majority admits the clients that it knew. It rejects no others for good,
// because they may have been added meanwhile.
func TestClientsAfterRestart(t *testing.T) {
	kithtest.Virtual(t, 3, options(), func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Hour)
		early, late := clusterkey.NewCurvePair(), clusterkey.NewCurvePair()
		sim.NoError(adminOn(c, "bravo").Add(ctx, "early", early.Public))
		c.Leave("alpha")
		if list := sim.NoError(adminOn(c, "bravo").Add(ctx, "late", late.Public)); fmt.Sprint(list.Silent) != "[alpha]" {
			t.Errorf("the silent nodes are %q", list.Silent)
		}

		c.Partition([]string{"alpha"}, []string{"bravo", "charlie"})
		c.Restart("alpha")
		time.Sleep(5 * time.Second)
		sim.NoError(connectWith(t, c, "alpha", early))
		if _, err := connectWith(t, c, "alpha", late); err == nil || errors.Is(err, transport.ErrNotAdmitted) {
			t.Errorf("a client that the node cannot know yet: %v", err)
		}

		c.Heal()
		c.Await("alpha admits the new client", func() bool {
			_, err := connectWith(t, c, "alpha", late)
			return err == nil
		})
	})
}

func TestInvalidClients(t *testing.T) {
	kithtest.Virtual(t, 1, options(), func(t *testing.T, c *kithtest.Cluster) {
		ctx, admin := sim.WithTimeout(t, time.Hour), adminOn(c, "alpha")
		key, other := clusterkey.NewCurvePair().Public, clusterkey.NewCurvePair().Public
		for _, tc := range []struct {
			name, key string
			want      error
		}{
			{"a/b c", key, nil},
			{"a/b c", key, nil},
			{"a/b c", other, clientlist.ErrTaken},
			{"twin", key, clientlist.ErrTaken},
			{"", other, kv.ErrInvalid},
			{"line\n", other, kv.ErrInvalid},
			{"\xff", other, kv.ErrInvalid},
			{"short", other[1:], kv.ErrInvalid},
		} {
			if _, err := admin.Add(ctx, tc.name, tc.key); !errors.Is(err, tc.want) {
				t.Errorf("add %q: %v, want %v", tc.name, err, tc.want)
			}
		}

		sim.MustSet(t, c.Node("alpha"), clientlist.Prefix+"damaged", `{"key": 7}`)
		sim.NoError(admin.Remove(ctx, "damaged"))
		for _, name := range []string{"damaged", "desk"} {
			if _, err := admin.Remove(ctx, name); !errors.Is(err, clientlist.ErrNotListed) {
				t.Errorf("remove %q: %v", name, err)
			}
		}
	})
}
