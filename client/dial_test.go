package client

import "testing"

// A client must not wait for DNS if it can turn to an agent that needs none.
func TestAllNeedDNS(t *testing.T) {
	for addresses, want := range map[string]bool{
		"alpha":                true,
		"alpha,https://bravo":  true,
		"alpha,10.0.0.2":       false,
		"alpha,localhost":      false,
		"alpha,unix:/run/kith": false,
	} {
		if bases, err := parseAddresses(addresses, false); err != nil || allNeedDNS(bases) != want {
			t.Errorf("%s: want %v; the error is %v", addresses, want, err)
		}
	}
}
