package endpoint_test

import (
	"net/netip"
	"testing"

	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/kithtest/memnet"
)

// Addresses are the arguments of addr. The machine has address 1, and 0 stands for none.
func TestCheckEntry(t *testing.T) {
	type counts = map[int]int
	type step struct {
		listed     int
		reached    counts // nil if no member answers
		incomplete bool

		want  int
		state endpoint.EntryState
		again bool
	}
	const accepted, unreached = endpoint.EntryAccepted, endpoint.EntryUnreached

	tests := []struct {
		name             string
		confirmed, start int
		steps            []step
		remembers        int
	}{
		{"an edit that works waits for a restart", 1, 1, []step{
			{listed: 1, want: 1},
			{listed: 2, reached: counts{1: 2, 2: 2}, want: 1},
		}, 1},
		{"an edit that fewer members reach", 1, 1, []step{
			{listed: 2, reached: counts{1: 2, 2: 1}, want: 1, state: unreached, again: true},
			{listed: 2, want: 1, state: unreached, again: true},
			{listed: 1, want: 1},
		}, 1},
		{"a move ends the trial", 1, 2, []step{
			{listed: 2, reached: counts{1: 2, 2: 2}, want: 2},
			{listed: 3, reached: counts{2: 0, 3: 2}, want: 2},
		}, 2},
		{"a firewall blocks both", 1, 2, []step{
			{listed: 2, reached: counts{1: 0, 2: 0}, want: 2, state: unreached, again: true},
		}, 1},
		{"a late member reaches only the former address", 1, 2, []step{
			{listed: 2, reached: counts{1: 1, 2: 1}, incomplete: true, want: 2, again: true},
			{listed: 2, reached: counts{1: 2, 2: 1}, want: 1, state: unreached, again: true},
		}, 1},
		{"the correction is a third address", 1, 2, []step{
			{listed: 2, reached: counts{1: 2, 2: 0}, want: 1, state: unreached, again: true},
			{listed: 3, reached: counts{1: 2, 3: 2}, want: 3},
		}, 3},
		{"one failure at a first start may be due to load", 0, 2, []step{
			{listed: 2, reached: counts{2: 0}, want: 2, again: true},
			{listed: 2, reached: counts{2: 0}, want: 2, state: unreached, again: true},
			{listed: 1, reached: counts{1: 1, 2: 0}, incomplete: true, want: 1},
		}, 1},
	}

	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		for _, test := range tests {
			cfg, list := machine(network, 1), listAt(test.start, 7)
			cfg.Self = list.Peers[0]
			e, err := endpoint.Find(t.Context(), cfg, list, "")
			if err != nil {
				t.Fatal(err)
			}

			var confirmed netip.AddrPort
			if test.confirmed != 0 {
				confirmed = netip.AddrPortFrom(addr(test.confirmed), e.Self.Control())
			}
			e.RecallEntry(t.Context(), list, confirmed, nil)

			current := e.Advertise
			for i, s := range test.steps {
				list.Peers[0].IPAddr = addr(s.listed).String()
				next, again := e.CheckEntry(list, current, func(ips []netip.Addr) endpoint.Poll {
					if ips[len(ips)-1] != current {
						t.Errorf("%s, step %d: the poll of %v does not end with %v", test.name, i, ips, current)
					}
					poll := endpoint.Poll{Reached: make(map[netip.Addr]int), Complete: !s.incomplete}
					for host, count := range s.reached {
						poll.Reached[addr(host)] = count
					}
					return poll
				})

				if current = next; next != addr(s.want) || again != s.again || e.EntryState(list) != s.state {
					t.Errorf("%s, step %d: got %v, again %t, state %d", test.name, i, next, again, e.EntryState(list))
				}
			}
			if got := e.Confirmed().Addr(); got != addr(test.remembers) {
				t.Errorf("%s: it remembers %v", test.name, got)
			}
		}
	})
}

// A copy of the state directory on another machine must not call the cluster of the original.
func TestFormerContactsNeedFormerMachine(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		for host, want := range map[int]int{1: 1, 2: 0} {
			cfg, list := machine(network, host), listAt(2, 7)
			cfg.Self = list.Peers[0]
			e, err := endpoint.Find(t.Context(), cfg, list, "")
			if err != nil {
				t.Fatal(err)
			}

			e.RecallEntry(t.Context(), list, netip.AddrPortFrom(addr(1), 8000), map[string]netip.AddrPort{"bravo": netip.AddrPortFrom(addr(9), 8000)})
			if got := e.FormerContacts(); len(got) != want {
				t.Errorf("machine %d has the contacts %v", host, got)
			}
		}
	})
}
