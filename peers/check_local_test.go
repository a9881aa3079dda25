package peers

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// listOfEndpoints returns a list with a peer at each IP:PORT, named p1, p2 and so on.
func listOfEndpoints(endpoints string) *Peers {
	list := new(Peers)
	for i, text := range strings.Fields(endpoints) {
		at := netip.MustParseAddrPort(text)
		list.Peers = append(list.Peers, &Peer{PID: uint32(i + 1), Name: fmt.Sprint("p", i+1), IPAddr: at.Addr().String(), Port: at.Port()})
	}
	return list
}

func TestWarningsAboutLocalAddresses(t *testing.T) {
	for endpoints, want := range map[string]string{
		"10.0.0.1:6000 127.0.1.1:6000":                 "p2: 127.0.1.1 is a loopback address",
		"10.0.0.1:6001 10.0.0.2:6002 [::1]:6003":       "p3: ::1 is a loopback address",
		"172.17.0.1:6000 10.0.0.2:6000":                "p1: 172.17.0.1 is the usual address of docker0",
		"10.0.0.1:6001 10.0.0.1:6002 127.0.0.1:6003":   "", // one machine
		"127.0.0.1:6000 127.0.0.2:6000":                "",
		"172.17.0.1:6000 172.17.0.2:6000":              "", // a machine and its container
		"192.168.122.1:6000 192.168.122.17:6000":       "",
		"10.0.0.1:6000 10.0.0.2:6000 172.17.0.17:6000": "",
	} {
		list := listOfEndpoints(endpoints)
		if err := list.Validate(); err != nil {
			t.Errorf("%s: %v", endpoints, err)
		}

		var got []string
		for _, w := range list.Warnings() {
			cause, _, _ := strings.Cut(w.Problem, ",")
			got = append(got, w.Peer+": "+cause)
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%s: got %q, want %q", endpoints, got, want)
		}
	}
}

func TestGuestsWithHostNamesAreNoWarning(t *testing.T) {
	list := listOfEndpoints("192.168.122.1:6000")
	list.Peers = append(list.Peers, &Peer{PID: 2, Name: "p2", Hostname: "guest", Port: 6000})
	if warnings := list.Warnings(); len(warnings) > 0 {
		t.Errorf("got %v", warnings)
	}
}

func TestSharedPortNamesLocalAddress(t *testing.T) {
	for endpoints, want := range map[string]string{
		"127.0.1.1:6000 127.0.1.1:6000":   "the cause is a loopback address",
		"172.17.0.1:6000 172.17.0.1:6000": "the cause is the usual address of docker0",
	} {
		if err := listOfEndpoints(endpoints).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", endpoints, err, want)
		}
	}
}
