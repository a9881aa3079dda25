package httpapi

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestWorkerStopsWithFewConnections: the number of connections does not follow that of the shards.
func TestWorkerStopsWithFewConnections(t *testing.T) {
	const count = 400
	var dials, owned atomic.Int32
	transport := &http.Transport{
		MaxIdleConnsPerHost: 64,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	}
	c := newClient(t, startShardAgent(t, Options{}).URL(), "", client.WithTransport(transport))

	all, stop := context.WithCancel(t.Context())
	defer stop()
	var draining atomic.Int32
	end, result := background(t, func(ctx context.Context) error {
		return c.RunShards(ctx, "tenants", count, func(_ context.Context, s *client.Shard) error {
			owned.Add(1)
			<-s.Draining()
			if draining.Add(1) == count {
				stop()
			}
			<-all.Done() // all return at the same moment
			return nil
		}, client.ShardOptions{Session: longSession})
	})

	wait.Until(t, "the worker owns all shards", func() bool { return owned.Load() == count })
	end()
	if err := result(); err != nil || dials.Load() > 64 {
		t.Errorf("the worker has opened %d connections, and ends with %v", dials.Load(), err)
	}
}
