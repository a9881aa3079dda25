package discovery_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

// padding is the size of a tag that makes an announcement larger than any probe.
const padding = 350

// withoutAnnouncements is a network that drops the packets which are large enough for such a tag.
type withoutAnnouncements struct{ kith.Network }

func (n withoutAnnouncements) ListenPacket(ctx context.Context, address string) (net.PacketConn, error) {
	conn, err := n.Network.ListenPacket(ctx, address)
	return smallPackets{conn}, err
}

type smallPackets struct{ net.PacketConn }

func (c smallPackets) WriteTo(packet []byte, to net.Addr) (int, error) {
	if len(packet) > padding {
		return len(packet), nil
	}
	return c.PacketConn.WriteTo(packet, to)
}

// When hundreds of observers start, packets have no room for their announcements. Here they carry
// none, so a few observers show that the members are complete all the same.
func TestMembersAreCompleteWithoutAnnouncements(t *testing.T) {
	const observers = 8
	opts := sim.Quietly()
	opts.Conditions = sim.LAN
	opts.Configure = func(_ string, cfg *kith.Config) {
		cfg.Network = withoutAnnouncements{cfg.Network}
		cfg.Tags = map[string]string{"padding": strings.Repeat("x", padding)}
	}

	kithtest.Virtual(t, 1, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for i := range observers {
			c.AddObserver(fmt.Sprint("observer-", i))
			time.Sleep(100 * time.Millisecond)
		}

		time.Sleep(14 * time.Second) // the regular exchanges begin after 15 s
		for _, n := range c.Nodes() {
			for _, other := range c.Nodes() {
				if status := c.Sees(n.Name(), other.Name()); status != membership.StatusAlive {
					t.Errorf("%s sees %s as %v", n.Name(), other.Name(), status)
				}
			}
		}
	})
}
