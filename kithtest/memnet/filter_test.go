package memnet

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestLimitPackets(t *testing.T) {
	virtually(t, func(r *rig) {
		near, far := r.connect()
		from, to := r.listenPacket(r.alpha, "10.0.0.1:7000"), r.listenPacket(r.bravo, "10.0.0.2:7000")
		large := strings.Repeat("x", 11)
		r.LimitPackets(alphaAddr, bravoAddr, 10)

		r.send(from, large, to)
		r.send(from, "small", to)
		r.receive(to, "small")
		r.write(far, large) // the other direction
		r.read(near, large)

		r.write(near, "small")
		r.read(far, "small")
		r.write(near, large)
		r.write(near, "behind")
		r.silent(far)

		r.Heal()
		r.read(far, large+"behind")
	})
}

func TestLimitBandwidth(t *testing.T) {
	virtually(t, func(r *rig) {
		near, far := r.connect()
		transfer := func() time.Duration {
			began := time.Now()
			r.write(near, "0123456789")
			r.read(far, "0123456789")
			return time.Since(began)
		}

		r.LimitBandwidth(alphaAddr, bravoAddr, 5)
		if took := transfer(); took != 2*time.Second {
			r.Errorf("10 bytes took %v, want 2s", took)
		}

		r.write(near, "waiting")
		began := time.Now()
		r.Heal()
		r.read(far, "waiting")
		if transfer(); time.Since(began) != 0 {
			r.Errorf("after Heal they took %v", time.Since(began))
		}
	})
}

func TestLimitWindow(t *testing.T) {
	virtually(t, func(r *rig) {
		near, far := r.connect()
		r.LimitWindow(alphaAddr, bravoAddr, 4)

		near.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := near.Write([]byte("0123456789")); n != 4 || !isTimeout(err) {
			r.Errorf("Write = %d, %v; want 4 bytes and a timeout", n, err)
		}

		r.Heal()
		near.SetWriteDeadline(time.Time{})
		r.write(near, "456789")
		r.read(far, "0123456789")
	})
}

func TestBlockPort(t *testing.T) {
	virtually(t, func(r *rig) {
		near, far := r.connect()
		r.BlockPort(netip.MustParseAddrPort(far.LocalAddr().String()))

		r.write(near, "held")
		r.silent(far)

		r.listen(r.alpha, ":7001")
		if _, err := r.dial(r.bravo, "10.0.0.1:7001"); err != nil {
			r.Errorf("a dial by the blocked host: %v", err)
		}

		r.Heal()
		r.read(far, "held")
	})
}
