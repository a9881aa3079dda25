package enginetest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// lateCluster accepts all peers.
type lateCluster struct{ meter *late.Meter }

func (lateCluster) ClusterID() string                   { return "" }
func (lateCluster) Accepts(string, uint64, string) bool { return true }
func (c lateCluster) Meter() *late.Meter                { return c.meter }

func TestLatePeersConnectAndStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 6 * time.Second // longer than each time-out
		network, key := memnet.New(1), clusterkey.New()
		defer network.Close()

		var processor late.RunQueue
		processor.SetDelay(delay)
		meter := late.NewMeter(processor.Wait)
		go meter.Run(t.Context())

		var nodes [2]*transport.Messenger
		var addresses [2]transport.Address
		for i := range nodes {
			host := network.Host(fleetAddr(i))
			host.SetSchedulingDelay(delay)
			addresses[i] = transport.Address{Name: fmt.Sprint("n", i), Endpoint: fmt.Sprintf("tcp://%s:7000", host.Addr())}
			engine := zmtp.New(zmtp.Config{Endpoint: addresses[i].Endpoint, Key: key, Network: host})

			var err error
			if nodes[i], err = transport.New(transport.Config{Name: addresses[i].Name, Engine: engine, Cluster: lateCluster{meter}}); err != nil {
				t.Fatal(err)
			}
			defer nodes[i].Close()
		}
		nodes[0].SetPeers(addresses[1:])
		nodes[1].SetPeers(addresses[:1])

		peer := nodes[0].Peer("n1")
		time.Sleep(40 * delay)
		if s := peer.Status(); s.State != transport.Up || time.Since(s.Since) < 20*delay {
			t.Fatalf("the connection has not lasted: %+v", s)
		}

		network.Isolate(fleetAddr(1))
		time.Sleep((late.RoundTrip + 3) * delay)
		if peer.Status().State == transport.Up {
			t.Error("the connection to a silent peer lasts")
		}
	})
}
