package memnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"
)

// oneWay returns how long a packet takes from one host to another, -1 if it does not arrive.
func (r *rig) oneWay(from, to netip.Addr) time.Duration {
	r.Helper()
	sender, receiver := r.listenPacket(r.Host(from), ":7"), r.listenPacket(r.Host(to), ":7")
	defer sender.Close()
	defer receiver.Close()

	start := time.Now()
	sender.WriteTo([]byte("ping"), net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 7)))
	receiver.SetReadDeadline(start.Add(time.Minute))
	if _, _, err := receiver.ReadFrom(make([]byte, 4)); err != nil {
		return -1
	}
	return time.Since(start)
}

func (r *rig) wantOneWay(from, to netip.Addr, want time.Duration) {
	r.Helper()
	if got := r.oneWay(from, to); got != want {
		r.Errorf("from %v to %v: %v, want %v", from, to, got, want)
	}
}

func TestSetPath(t *testing.T) {
	virtually(t, func(r *rig) {
		r.SetPath(alphaAddr, bravoAddr, Conditions{Delay: time.Second})
		r.SetDefault(Conditions{Delay: time.Millisecond})
		r.Heal()

		r.wantOneWay(alphaAddr, bravoAddr, time.Second)
		r.wantOneWay(bravoAddr, alphaAddr, time.Millisecond)
		r.wantOneWay(alphaAddr, delta, time.Millisecond)

		start := time.Now()
		r.connect()
		if got := time.Since(start); got != time.Second+time.Millisecond {
			r.Errorf("a dial took %v", got)
		}
	})
}

func TestHealPath(t *testing.T) {
	for name, cut := range map[string]func(r *rig){
		"cut":       func(r *rig) { r.Cut(alphaAddr, bravoAddr); r.Cut(bravoAddr, alphaAddr) },
		"isolate":   func(r *rig) { r.Isolate(bravoAddr) },
		"partition": func(r *rig) { r.Partition([]netip.Addr{alphaAddr}, []netip.Addr{bravoAddr}) },
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(r *rig) {
				cut(r)
				r.HealPath(alphaAddr, bravoAddr)
				r.wantOneWay(alphaAddr, bravoAddr, 0)
				r.wantOneWay(bravoAddr, alphaAddr, -1)

				cut(r)
				r.wantOneWay(alphaAddr, bravoAddr, -1)
			})
		})
	}
}

func TestHostInSeveralGroups(t *testing.T) {
	virtually(t, func(r *rig) {
		r.Partition([]netip.Addr{alphaAddr, delta}, []netip.Addr{bravoAddr, delta})

		r.wantOneWay(alphaAddr, delta, 0)
		r.wantOneWay(delta, bravoAddr, 0)
		r.wantOneWay(alphaAddr, bravoAddr, -1)
	})
}

func TestNameWithSeveralAddresses(t *testing.T) {
	virtually(t, func(r *rig) {
		r.Host(delta).PowerOff()
		r.listen(r.bravo, ":7000")
		r.SetName("DB.example.", delta, bravoAddr)

		start := time.Now()
		c, err := r.dial(r.alpha, "db.example:7000")
		if err != nil || c.RemoteAddr().String() != "10.0.0.2:7000" || time.Since(start) != 30*time.Second {
			r.Fatalf("after %v: %v", time.Since(start), err)
		}

		r.RemoveName("db.example")
		_, err = r.dial(r.alpha, "db.example:7000")
		if dns, ok := errors.AsType[*net.DNSError](err); !ok || !dns.IsNotFound {
			r.Errorf("a removed name: %v", err)
		}
	})
}

func TestCloseWrite(t *testing.T) {
	virtually(t, func(r *rig) {
		near, far := r.connect()
		io.WriteString(near, "request")
		near.(interface{ CloseWrite() error }).CloseWrite()
		if _, err := io.WriteString(near, "more"); !errors.Is(err, syscall.EPIPE) {
			r.Errorf("a write after CloseWrite: %v", err)
		}

		request, _ := io.ReadAll(far)
		io.WriteString(far, "reply")
		far.Close()
		if reply, err := io.ReadAll(near); string(request) != "request" || string(reply) != "reply" || err != nil {
			r.Errorf("got %q and %q: %v", request, reply, err)
		}
	})
}

func TestStats(t *testing.T) {
	virtually(t, func(r *rig) {
		sender := r.listenPacket(r.alpha, ":1")
		r.listenPacket(r.bravo, ":1")
		send := func(count, port int) {
			for range count {
				sender.WriteTo([]byte("ab"), &net.UDPAddr{IP: bravoAddr.AsSlice(), Port: port})
			}
		}

		send(2, 9)
		r.Cut(alphaAddr, bravoAddr)
		send(3, 1)
		r.Heal()
		r.alpha.Pause()
		send(4, 1)
		r.alpha.Resume()
		r.SetDefault(Conditions{Loss: 1})
		send(5, 1)
		r.SetDefault(Conditions{Duplicate: 1})
		send(packetQueue/2+3, 1)

		near, _ := r.connect()
		io.WriteString(near, "hello")
		r.dial(r.alpha, "10.0.0.2:9")

		const sent = 14 + packetQueue/2 + 3
		want := Stats{
			PacketsSent:          sent,
			PacketBytesSent:      2 * sent,
			PacketsDelivered:     packetQueue,
			PacketBytesDelivered: 2 * packetQueue,
			PacketsDuplicated:    packetQueue/2 + 3,
			DroppedUnheard:       2,
			DroppedByCut:         3,
			DroppedByPause:       4,
			DroppedByLoss:        5,
			DroppedByFullQueue:   6,
			StreamBytesSent:      5,
			StreamBytesDelivered: 5,
			Dials:                2,
			DialsEstablished:     1,
			DialsRefused:         1,
		}
		if got := r.Stats(); got != want {
			r.Errorf("got  %+v\nwant %+v", got, want)
		}

		r.SetDefault(Conditions{Loss: 0.5})
		near.Write(make([]byte, window/2))
		if r.Stats().Retransmissions == 0 {
			r.Error("no retransmissions with a loss of 50 %")
		}
	})
}
