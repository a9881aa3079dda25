package sim

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kithtest"
)

const (
	agentToken = "sesame"
	agentPort  = 2033
)

// Agents serve the HTTP API of some nodes on the simulated network.
type Agents struct {
	c     *kithtest.Cluster
	names []string
}

func (a Agents) addr(name string) string {
	return netip.AddrPortFrom(a.c.Addr(name), agentPort).String()
}

// serve serves a node until it, its machine or ctx ends.
func (a Agents) serve(ctx context.Context, node *kith.Node) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(node.Context(), cancel)()

	if ln, err := a.c.Network().Host(a.c.Addr(node.Name())).Listen(ctx, a.addr(node.Name())); err == nil {
		_ = httpapi.Serve(ctx, ln, httpapi.New(node, httpapi.Options{Token: agentToken}))
	}
}

// Connect returns a client of all agents on a machine of its own. The caller closes it.
func (a Agents) Connect(number int) *client.Client {
	var addrs []string
	for _, name := range a.names {
		addrs = append(addrs, a.addr(name))
	}
	if number%2 == 1 {
		slices.Reverse(addrs)
	}

	host := a.c.Network().Host(netip.AddrFrom4([4]byte{10, 9, 0, byte(1 + number)}))
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }
	transport := client.WithTransport(&http.Transport{DialContext: dial})
	return NoError(client.New(strings.Join(addrs, ","), agentToken, transport))
}

// NewAgents returns the agents of the last two nodes. They serve until stop is called.
func NewAgents(t *testing.T, c *kithtest.Cluster, names []string) (a Agents, stop func()) {
	a = Agents{c, names[len(names)-2:]}
	ctx, cancel := context.WithCancel(t.Context())

	var wg sync.WaitGroup
	for _, name := range a.names {
		wg.Go(func() {
			for ; ctx.Err() == nil; Pause(ctx) {
				if node := RunningNode(c, name); node != nil && node.Context().Err() == nil {
					a.serve(ctx, node)
				}
			}
		})
	}
	return a, func() { cancel(); wg.Wait() }
}
