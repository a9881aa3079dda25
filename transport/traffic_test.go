package transport_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/inproc"
)

// A node that joins can connect before the others have listed it.
func TestTrafficOfPeerThatIsListedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, n := inproc.New(inproc.Options{}), nodes{}
		list := []transport.Address{{Name: "member", Endpoint: "mem:member"}, {Name: "joiner", Endpoint: "mem:joiner"}}
		for _, a := range list {
			m, err := transport.New(transport.Config{Name: a.Name, Engine: network.Engine(a.Endpoint)})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = m.Close() })
			n[a.Name] = m
		}
		n.handle(t, "member", "name")

		n["joiner"].SetPeers(list)
		n.wantCall(t, "joiner", "name", "member")
		n["member"].SetPeers(list)

		traffic := func() transport.PeerStats {
			synctest.Wait()
			all := n["member"].Stats().Peers
			return all[slices.IndexFunc(all, func(p transport.PeerStats) bool { return p.Name == "joiner" })]
		}
		before := traffic()
		n.wantCall(t, "joiner", "name", "member")
		if after := traffic(); after.PacketsIn != before.PacketsIn+1 || after.PacketsOut != before.PacketsOut+1 {
			t.Errorf("a request and its reply have changed %+v to %+v", before, after)
		}
	})
}
