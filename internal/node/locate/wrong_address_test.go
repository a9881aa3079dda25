package locate

import (
	"errors"
	"fmt"
	"maps"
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

// pairOf returns a list with this label, of a peer with this name and bravo.
func pairOf(label, name, ip string, port uint16) *peers.Peers {
	return &peers.Peers{Info: map[string]any{"cluster": label}, Peers: []*peers.Peer{
		{PID: 1, Name: name, IPAddr: ip, Port: port},
		{PID: 2, Name: "bravo", IPAddr: ip, Port: port + 1},
	}}
}

// Release 0.11.0 has run such a list without a key, and a node with one could not join its nodes.
func TestLoopbackListTakesNoKeyOfOtherRuns(t *testing.T) {
	for _, earlier := range []struct{ label, name string }{{"trial", "alpha"}, {"dev", "retired"}} {
		start := func(m *machine, list *peers.Peers) outcome {
			m.served["/list"], m.Name = list, list.Peers[0].Name
			return m.start([]string{"url=/list"})
		}
		local := pairOf("dev", "alpha", "127.0.0.1", 6100)

		m, keyless := newMachine(), newMachine()
		m.do("key /etc/kith/key k1")
		if o := start(m, pairOf(earlier.label, earlier.name, "10.9.0.1", 6000)); o.err != nil || o.Key.Key.IsZero() {
			t.Fatalf("the first start gives %q, error %v", m.describe(o), o.err)
		}
		start(keyless, local)
		maps.Copy(m.runs, keyless.runs)

		if o := start(m, local); !o.Key.Key.IsZero() || !o.kept || o.err != nil {
			t.Errorf("beside a run of %v, the start gives %q, error %v", earlier, m.describe(o), o.err)
		}
	}
}

// The edit that puts the node on loopback also changes its name, or the label of its cluster.
func TestLoopbackListKeepsKeyOfRenamedNode(t *testing.T) {
	for _, edited := range []*peers.Peers{pairOf("dev", "renamed", "127.0.1.1", 6000), pairOf("other", "alpha", "127.0.1.1", 6000)} {
		m := newMachine()
		m.do("key /etc/kith/key k1")
		for _, list := range []*peers.Peers{pairOf("dev", "alpha", "10.9.0.1", 6000), edited} {
			m.served["/list"], m.Name = list, list.Peers[0].Name
			if o := m.start([]string{"url=/list"}); o.err != nil || o.Key.Key != m.names["k1"] {
				t.Errorf("the start of %s in %s gives %q, error %v", m.Name, label(list), m.describe(o), o.err)
			}
		}
	}
}

// The members have directories of their own, so the machine shows only the run of an earlier cluster.
func TestNewcomerTakesNoKeyOfEarlierCluster(t *testing.T) {
	for _, settings := range [][]string{{"url=/list", "observer"}, {"url=/list"}} {
		m := newMachine()
		m.do("key /etc/kith/key k1")
		m.served["/list"], m.Name = pairOf("trial", "alpha", "10.9.0.1", 6000), "alpha"
		m.start([]string{"url=/list"})

		m.served["/list"], m.Name = pairOf("dev", "alpha", "127.0.0.1", 6100), "bravo"
		if o := m.start(settings); o.err != nil || !o.Key.Key.IsZero() {
			t.Errorf("the start with %v gives %q, error %v", settings, m.describe(o), o.err)
		}
	}
}

// A cluster has moved to loopback. Release 0.11.0 has dropped the key there, and this release keeps it.
// Either way, a peer that has not run since the move does not decide for the others.
func TestLoopbackClusterStaysWithOrWithoutKey(t *testing.T) {
	for _, moved := range []struct{ setting, key string }{{"insecure", "-"}, {"", "k1"}} {
		m := newMachine()
		m.do("key /etc/kith/key k1")
		start := func(name, setting string) outcome {
			m.Name = name
			return m.start([]string{"url=/list", setting})
		}

		m.served["/list"] = trioAt("10.9.0.1", "10.9.0.1", "10.9.0.1")
		start("alpha", "")
		start("charlie", "")
		m.served["/list"] = trioAt("127.0.0.1", "127.0.0.1", "127.0.0.1")
		start("alpha", moved.setting)
		m.cluster = m.names[moved.key]

		for _, node := range []struct{ name, setting string }{{"alpha", ""}, {"bravo", ""}, {"", "observer"}} {
			if o := start(node.name, node.setting); o.err != nil || o.Key.Key != m.cluster {
				t.Errorf("with the key %s, the start of %v gives %q, error %v", moved.key, node, m.describe(o), o.err)
			}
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

func TestNeedsKey(t *testing.T) {
	own := []netip.Addr{netip.MustParseAddr("10.9.0.1")}
	for _, test := range []struct {
		name string
		ips  []string
		want bool
	}{
		{"alpha", []string{"10.9.0.1", "10.9.0.2", "127.0.1.1"}, true},
		{"charlie", []string{"10.9.0.4", "10.9.0.2", "127.0.1.1"}, true},
		{"alpha", []string{"10.9.0.1", "127.0.0.1", "127.0.0.1"}, true},
		{"bravo", []string{"10.9.0.1", "127.0.0.1", "127.0.0.1"}, false}, // all may share this machine
		{"alpha", []string{"127.0.0.1", "127.0.0.1", "127.0.0.1"}, false},
	} {
		f := Facts{Settings: Settings{Identity: Identity{Name: test.name, Addresses: own}}}
		if got := f.needsKey(trioAt(test.ips...)); got != test.want {
			t.Errorf("%s of %v: got %t", test.name, test.ips, got)
		}
	}
}

func TestFirstStartNamesSharedAddress(t *testing.T) {
	const askName = "set Config.Name (kith agent --name) to one of"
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
		err := Facts{Settings: Settings{Identity: id}}.chooseEntry(&Decision{List: trioAt(test.ips...)})
		if !errors.Is(err, ErrNoMatchingPeer) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%v: got %v, want %q", test.ips, err, test.want)
		}
	}
}
