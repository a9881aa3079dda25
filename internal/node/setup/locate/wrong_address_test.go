package locate

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/kith-go/kith/peers"
)

// trioAt returns a list of alpha, bravo and charlie, each with a port of its own.
func trioAt(ips ...string) *peers.Peers {
	list := new(peers.Peers)
	for i, name := range []string{"alpha", "bravo", "charlie"} {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: ips[i], Port: uint16(6000 + i)})
	}
	return list
}

// The machine is alpha's, and has no setting that says so.
func TestWrongAddressCostsNeitherKeyNorEntry(t *testing.T) {
	for _, wrong := range [][]string{
		{"127.0.1.1", "10.9.0.2", "10.9.0.3"},
		{"10.9.0.1", "127.0.1.1", "10.9.0.3"},
		{"10.9.0.1", "::1", "10.9.0.3"},
		{"10.9.0.101", "127.0.1.1", "10.9.0.3"},
		{"127.0.1.1", "127.0.1.1", "127.0.1.1"},
	} {
		for _, source := range []string{"file", "URL"} {
			t.Run(fmt.Sprint(source, wrong), func(t *testing.T) {
				m := newMachine()
				m.do("key /etc/kith/key k1")
				start := func(list *peers.Peers) outcome {
					if source == "file" {
						m.write(abs("/etc/kith/peers.json"), list)
						return m.start(nil)
					}
					m.served["/list"] = list
					return m.start([]string{"url=/list"})
				}

				right := trioAt("10.9.0.1", "10.9.0.2", "10.9.0.3")
				start(right)
				for _, list := range []*peers.Peers{trioAt(wrong...), trioAt(wrong...), right} {
					if o := start(list); o.err != nil || o.Self.Name != "alpha" || o.Key.Key != m.names["k1"] || !o.kept {
						t.Fatalf("the start gives %q, error %v", m.describe(o), o.err)
					}
				}
			})
		}
	}
}

// The list has moved to loopback, and alpha, which has a key, has not restarted yet.
func TestNodesBesideMovedPeerTakeItsKey(t *testing.T) {
	moved := trioAt("127.0.0.1", "127.0.0.1", "127.0.0.1")
	for _, node := range []struct {
		name, setting string
		list          *peers.Peers
	}{
		{"bravo", "", moved},
		{"", "observer", moved},
		{"alpha", "", &peers.Peers{Peers: moved.Peers[1:]}}, // the list also omits it
	} {
		m := newMachine()
		m.do("key /etc/kith/key k1")
		m.served["/list"], m.Name, m.cluster = trioAt("10.9.0.1", "10.9.0.2", "10.9.0.3"), "alpha", m.names["k1"]
		m.start([]string{"url=/list"})

		m.served["/list"], m.Name = node.list, node.name
		if o := m.start([]string{"url=/list", node.setting}); o.err != nil || o.Key.Key != m.cluster {
			t.Errorf("the start of %q gives %q, error %v", node.name, m.describe(o), o.err)
		}
	}
}

// The node has no name, and the wrong entry of bravo matches every machine.
func TestLoopbackEntryAmongHostNamesCostsNoKey(t *testing.T) {
	m := newMachine()
	m.do("key /etc/kith/key k1")
	wrong := trioAt("", "127.0.1.1", "")
	wrong.Peers[0].Domain, wrong.Peers[2].Domain = "alpha.example", "charlie.example"

	for _, list := range []*peers.Peers{trioAt("10.9.0.1", "10.9.0.2", "10.9.0.3"), wrong} {
		m.served["/list"] = list
		if o := m.start([]string{"url=/list"}); o.err != nil || o.Key.Key != m.names["k1"] {
			t.Errorf("the start gives %q, error %v", m.describe(o), o.err)
		}
	}
}

func TestFirstStartNamesSharedAddress(t *testing.T) {
	const askName = "set Config.Name (--name) to one of"
	id := Identity{Addresses: []netip.Addr{netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("172.17.0.1")}}

	for _, test := range []struct {
		ips  []string
		want string
	}{
		{[]string{"10.9.0.1", "10.9.0.2", "127.0.0.1"}, "the likely cause is the loopback address of charlie"},
		{[]string{"10.9.0.1", "172.17.0.1", "10.9.0.3"}, "the likely cause is an address that several machines have"},
		{[]string{"10.9.0.1", "10.9.0.1", "10.9.0.3"}, askName},
		{[]string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, askName},
	} {
		err := Facts{Identity: id}.chooseEntry(&Decision{List: trioAt(test.ips...)})
		if !errors.Is(err, ErrNoMatchingPeer) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%v: got %v, want %q", test.ips, err, test.want)
		}
	}
}
