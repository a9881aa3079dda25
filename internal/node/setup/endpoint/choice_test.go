package endpoint

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// address parses IP:PORT. The message port is 1000 below that port.
func address(text string) Address {
	control := netip.MustParseAddrPort(text)
	return Address{control, control.Port() - ControlOffset}
}

func TestChoose(t *testing.T) {
	const home, second, newPort, nat = "10.0.0.1:7000", "10.1.0.1:7000", "10.0.0.1:7100", "203.0.113.1:7000"
	ip := func(text string) netip.Addr { return address(text).Control.Addr() }

	type edit = func(*situation)
	listed := func(at string) edit { return func(s *situation) { s.entry.Address = address(at) } }
	at := func(at string) edit { return func(s *situation) { s.current = address(at) } }
	named := func(s *situation) { s.entry = entry{"alpha.test", s.entry.withIP(netip.Addr{})} }
	calls := func(callers, at, host string, messagePort uint16) edit {
		return func(s *situation) {
			for from := range strings.FieldsSeq(callers) {
				s.calls = append(s.calls, call{from: from, host: host, at: address(at).Control, messagePort: messagePort})
			}
		}
	}
	by := func(callers, at string) edit { return calls(callers, at, "", 0) }
	alone := func(s *situation) { s.visitors = nil }
	pinned := func(s *situation) { s.pinned = true }
	joined := func(s *situation) { s.stated = false }
	observer := func(s *situation) { s.stated, s.entry, s.visitors = false, entry{}, nil }
	lost := func(s *situation) { s.lost, s.own = true, s.own[1:] }
	source := func(at string) edit { return func(s *situation) { s.source = ip(at) } }
	resolves := func(at string) edit { return func(s *situation) { s.named = ip(at) } }

	for name, test := range map[string]struct {
		edits   []edit
		want    string
		certain bool
	}{
		"nothing has changed":              {[]edit{by("b c", home)}, home, false},
		"all visitors reach the entry":     {[]edit{listed(second), by("b c", home), by("b c", second)}, second, true},
		"one visitor reaches the entry":    {[]edit{listed(second), by("c", home), by("b", second)}, home, false},
		"calls only at the entry":          {[]edit{listed(second), by("b", second)}, home, false},
		"an entry behind NAT":              {[]edit{listed(nat), by("b c", nat)}, nat, true},
		"no visitor, and no call":          {[]edit{listed(second), alone}, home, false},
		"no visitor, and a call":           {[]edit{listed(second), alone, by("x", second)}, second, false},
		"a visitor returns":                {[]edit{listed(second), at(second), by("b", second), by("c", home)}, home, false},
		"that visitor gets through":        {[]edit{listed(second), at(second), by("b c", second), by("c", home)}, second, false},
		"another node has an old list":     {[]edit{listed(second), at(second), by("b", second), by("x", home)}, second, false},
		"it goes back only once":           {[]edit{listed(nat), by("b", home), by("c", second)}, home, false},
		"the entry was wrong at once":      {[]edit{listed(nat), at(nat), by("b", second)}, second, false},
		"a load balancer":                  {[]edit{by("b", nat)}, home, false},
		"a call over loopback":             {[]edit{by("b", "127.0.0.1:7000")}, home, false},
		"a forwarded port":                 {[]edit{by("b", "10.1.0.1:9000")}, home, false},
		"Advertise":                        {[]edit{pinned, by("b c", second)}, home, false},
		"Advertise, and a loss":            {[]edit{pinned, joined, lost, source(second)}, home, false},
		"Advertise, and new ports":         {[]edit{pinned, listed(newPort), calls("b c", newPort, "", 6100)}, newPort, true},
		"only the control port works":      {[]edit{listed(newPort), by("b c", newPort)}, home, false},
		"a visitor lacks the new ports":    {[]edit{listed(newPort), at(newPort), by("b", newPort), by("c", home)}, home, false},
		"a name with new ports":            {[]edit{listed(newPort), named, calls("b c", newPort, "alpha.test", 6100)}, newPort, true},
		"another name with new ports":      {[]edit{listed(newPort), named, calls("b c", newPort, "old.test", 6100)}, home, false},
		"a name leads through NAT":         {[]edit{named, calls("b", nat, "alpha.test", 0)}, nat, false},
		"a name with two addresses":        {[]edit{named, by("b", home), calls("c", second, "alpha.test", 0)}, home, false},
		"a name gets its record":           {[]edit{observer, resolves(nat)}, nat, false},
		"calls count for more than DNS":    {[]edit{observer, resolves(nat), by("x", home)}, home, false},
		"a stated node loses its address":  {[]edit{listed(nat), lost, source(second)}, nat, false},
		"a stated node loses its entry":    {[]edit{lost, source(second)}, home, false},
		"a joined node loses its address":  {[]edit{joined, lost, source(second)}, second, false},
		"a named node loses its address":   {[]edit{named, lost, resolves(home), source(second)}, second, false},
		"an observer has not redialled":    {[]edit{observer, lost, source(home)}, home, false},
		"an observer has a second network": {[]edit{observer, source(second)}, home, false},
		"a lost address is now behind NAT": {[]edit{joined, lost, source(second), by("b", home)}, home, false},
	} {
		s := situation{
			current:  address(home),
			former:   address(home),
			entry:    entry{Address: address(home)},
			visitors: []string{"b", "c"},
			own:      []netip.Addr{ip(home), ip(second), netip.MustParseAddr("127.0.0.1")},
			stated:   true,
		}
		for _, edit := range test.edits {
			edit(&s)
		}

		for range 2 {
			if got, certain := s.choose(); got != address(test.want) || certain != test.certain {
				t.Errorf("%s: got %v, certain %t; want %s, %t", name, got, certain, test.want, test.certain)
			}
			slices.Reverse(s.calls)
		}
	}
}
