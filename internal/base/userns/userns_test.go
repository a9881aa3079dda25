package userns

import "testing"

func TestMapsAll(t *testing.T) {
	for mapping, want := range map[string]bool{
		"         0          0 4294967295\n": true,
		"0 0 1\n1 1 4294967294\n":            true, // systemd's PrivateUsers=full
		"0 1000 1\n1 100000 65536\n":         false,
		"65534 1000 1\n":                     false,
		"":                                   false,
	} {
		if got := mapsAll(mapping); got != want {
			t.Errorf("%q: got %t", mapping, got)
		}
	}
}
