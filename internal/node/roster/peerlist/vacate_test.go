package peerlist

import (
	"testing"

	"github.com/kith-go/kith/peers"
)

func TestVacate(t *testing.T) {
	for host, want := range map[string]string{"10.0.0.1": "0.0.0.2", "fd00::1": "100::1", "node.example": "0.0.0.2"} {
		p := &peers.Peer{Name: "bravo", PID: 2, Port: 6000}
		SetHost(p, host)
		list := &peers.Peers{Peers: []*peers.Peer{{Name: "alpha", PID: 1, IPAddr: "0.0.0.1", Port: 6000}, p}}

		vacated := Vacate(list, p)
		if vacated.Host() != want || !HasVacated(vacated) || HasVacated(p) {
			t.Errorf("%v has become %v; want the address %s", p, vacated, want)
		}
		if _, err := Replace(list, []*peers.Peer{vacated}); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
}
