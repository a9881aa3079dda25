package link

import (
	"net"
	"net/netip"
	"testing"
)

// packetCounter counts datagrams, and sends none.
type packetCounter struct {
	net.PacketConn
	packets int
}

func (c *packetCounter) WriteTo(b []byte, _ net.Addr) (int, error) {
	c.packets++
	return len(b), nil
}

func TestNoPacketGoesToPlaceholder(t *testing.T) {
	for to, want := range map[string]int{
		"0.0.0.1:7000":          0,
		"0.0.1.2:7001":          0,
		"[::ffff:0.0.0.1]:7000": 0,
		"[100::1]:7000":         0,
		"192.0.2.1:7000":        1,
		"[2001:db8::1]:7000":    1,
	} {
		udp := new(packetCounter)
		err := (&Link{port: port{udp: udp}}).WritePacket([]byte("ping"), netip.MustParseAddrPort(to))
		if err != nil || udp.packets != want {
			t.Errorf("to %s: %d packets, error %v; want %d", to, udp.packets, err, want)
		}
	}
}
