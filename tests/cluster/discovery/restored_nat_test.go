package discovery_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memnet"
)

// insideNAT is a machine that cannot reach its public address, and resolves its own name to its private one.
type insideNAT struct {
	*memnet.Host
	private netip.Addr
}

func (h insideNAT) Resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	addrs, err := h.Host.Resolve(ctx, name)
	if i := slices.Index(addrs, h.Addr()); i >= 0 && name != h.Addr().String() {
		addrs = slices.Clone(addrs)
		addrs[i] = h.private
	}
	return addrs, err
}

func (h insideNAT) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if strings.HasPrefix(addr, h.Addr().String()+":") {
		return nil, errors.New("no route to host")
	}
	return h.Host.Dial(ctx, strings.Replace(addr, h.private.String()+":", h.Addr().String()+":", 1))
}

// Only another machine can tell at which address the restored node is reached.
func TestRestoreWhereJoinMisleads(t *testing.T) {
	long.Test(t)
	withRestore(t, "its name leads to its private address", "app-0", func(s *statefulSet) {
		first := s.start(0, s.behindNAT(0), func(c *kith.Config) {
			c.Network = insideNAT{s.network.Host(s.addr(0)), netip.MustParseAddr("192.168.0.1")}
		})
		time.Sleep(10 * time.Second)
		s.awaitHosts(s.oneCluster(first, s.start(1), s.start(2)), 0, 1, 2)
	})

	withRestore(t, "a new public address", "app-0", func(s *statefulSet) {
		s.publishHosts(10, 1, 2)
		s.awaitHosts(s.oneCluster(s.start(0, s.at(0, 10), s.behindNAT(0)), s.start(1), s.start(2)), 10, 1, 2)
	})

	withRestore(t, "Join names another node", "app-0", func(s *statefulSet) {
		s.publishHosts(10, 1, 2)
		first := s.start(0, s.at(0, 10), func(c *kith.Config) { c.Expect, c.Join = 0, "10.0.0.2:7000" })
		s.awaitHosts(s.oneCluster(first, s.start(1), s.start(2)), 10, 1, 2)
	})
}
