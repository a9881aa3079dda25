package transport_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/transport"
)

// An engine can admit a node that joins before its messenger has listed that node.
func TestTrafficOfPeerThatIsListedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, n := messagenet.New(t), nodes{}
		list := []transport.Address{network.Address("member"), network.Address("joiner")}
		for _, a := range list {
			engine := network.Engine(a.Name)
			m, err := transport.New(transport.Config{Name: a.Name, Engine: engine})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = m.Close() })
			if n[a.Name] = m; a.Name == "member" {
				engine.SetPeers(list)
			}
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
