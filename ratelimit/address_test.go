package ratelimit_test

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/kith-go/kith/ratelimit"
)

func TestByAddress(t *testing.T) {
	clientOf := ratelimit.ByAddress(
		netip.MustParsePrefix("10.0.1.0/24"),
		netip.MustParsePrefix("fe80::/64"),
		netip.MustParsePrefix("::ffff:10.0.2.0/120"),
	)

	for _, tc := range []struct {
		remote    string
		forwarded []string
		want      string
	}{
		{"192.0.2.1:80", nil, "192.0.2.1"},
		{"192.0.2.1", nil, "192.0.2.1"},
		{"[::ffff:192.0.2.1]:80", nil, "192.0.2.1"},
		{"[2001:db8:1:2:3:4:5:6]:80", nil, "2001:db8:1:2::/64"},
		{"192.0.2.1:80", []string{"198.51.100.1"}, "192.0.2.1"},
		{"@", []string{"198.51.100.1"}, ""},

		{"10.0.1.1:80", nil, "10.0.1.1"},
		{"10.0.1.1:80", []string{"192.0.2.1"}, "192.0.2.1"},
		{"10.0.2.1:80", []string{"192.0.2.1:4711"}, "192.0.2.1"},
		{"[::ffff:10.0.1.1]:80", []string{"::ffff:192.0.2.1"}, "192.0.2.1"},
		{"[fe80::1%eth0]:80", []string{"[2001:db8::1]"}, "2001:db8::/64"},
		{"10.0.1.1:80", []string{"[2001:db8::1]:4711"}, "2001:db8::/64"},

		// The sender has written all entries before its own.
		{"10.0.1.1:80", []string{"198.51.100.1, 192.0.2.1"}, "192.0.2.1"},
		{"10.0.1.1:80", []string{"198.51.100.1", "192.0.2.1"}, "192.0.2.1"},
		{"10.0.1.1:80", []string{"junk,10.0.1.9,192.0.2.1 ,\t10.0.1.2", "10.0.2.3"}, "192.0.2.1"},
		{"10.0.1.1:80", []string{"198.51.100.1, unknown, 10.0.1.2"}, "10.0.1.2"},
		{"10.0.1.1:80", []string{"198.51.100.1,"}, "10.0.1.1"},
		{"10.0.1.1:80", []string{"198.51.100.1", ""}, "10.0.1.1"},
		{"10.0.1.1:80", []string{"10.0.1.3, 10.0.1.2"}, "10.0.1.3"},
	} {
		r := &http.Request{RemoteAddr: tc.remote, Header: http.Header{"X-Forwarded-For": tc.forwarded}}
		if got := clientOf(r); got != tc.want {
			t.Errorf("%s with %q: got %q, want %q", tc.remote, tc.forwarded, got, tc.want)
		}
	}

	r := &http.Request{RemoteAddr: "127.0.0.1:80", Header: http.Header{"X-Forwarded-For": {"192.0.2.1"}}}
	if got := ratelimit.ByAddress()(r); got != "127.0.0.1" {
		t.Errorf("without proxies: got %q", got)
	}
}
