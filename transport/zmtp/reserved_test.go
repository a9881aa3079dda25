package zmtp

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/transport"
)

// A peer that was never dialed connects although strangers have reached the limit; a former one does not.
func TestAddressesOfPeersAreReserved(t *testing.T) {
	limit, peer := connlimit.New(10, 1), netip.MustParseAddr("10.0.0.2")
	if err := limit.Enter(netip.MustParseAddr("10.0.0.99")); err != nil {
		t.Fatal(err)
	}

	var r reservations
	r.update(limit, []transport.Address{{Name: "bravo", Endpoint: "tcp://10.0.0.2:7000"}, {Name: "charlie", Endpoint: "tcp://host:7000"}})
	if err := limit.Enter(peer); err != nil {
		t.Errorf("a peer: %v", err)
	}

	r.update(limit, nil)
	limit.Leave(peer)
	if err := limit.Enter(peer); !errors.Is(err, connlimit.ErrTotal) {
		t.Errorf("a former peer: %v", err)
	}
}
