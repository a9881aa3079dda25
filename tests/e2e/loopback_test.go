//go:build unix

package e2e

import (
	"testing"

	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/peers"
)

// startCluster starts nodes with these names on the loopback interface and waits until they are
// a cluster. It ends with the test, and shows the logs if that has failed.
func startCluster(t *testing.T, names ...string) *cluster {
	t.Helper()
	c := newCluster(t, names...)
	for _, name := range names {
		c.Start(name)
	}
	c.Ready()
	return c
}

// newCluster creates the files of a cluster without starting a node.
func newCluster(t *testing.T, names ...string) *cluster {
	t.Helper()
	list := &peers.Peers{}
	for i, name := range names {
		list.Peers = append(list.Peers, &peers.Peer{
			PID: uint32(i + 1), Name: name, IPAddr: "127.0.0.1", Port: ports.Reserve(t), ControlPort: ports.Reserve(t) + ports.ControlOffset,
		})
	}
	return clusterOf(t, list)
}
