package client_test

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
)

func TestMalformedAddressesInQuotes(t *testing.T) {
	for _, list := range []string{`"a:1"`, `"a:1,b:2,c:3"`, `"http://a,b,c"`, `a:1,"b:2"`} {
		if _, err := client.New(list, ""); err == nil || !strings.Contains(err.Error(), "in quotes") {
			t.Errorf("%s: the error is %v", list, err)
		}
	}
}

// noHosts is a transport that finds no host.
type noHosts struct{}

func (noHosts) RoundTrip(r *http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Name: r.URL.Hostname(), Err: "no such host", IsNotFound: true}}
}

// A program may work without its agent, or have a transport that ignores the host. So quotes in a
// host name fail the calls that do not find it, and not New.
func TestHostsInQuotes(t *testing.T) {
	for list, quoted := range map[string]bool{
		`""`:              true,
		`"a"`:             true,
		`"a":1`:           true,
		`'a,b'`:           true,
		`"a","b","c"`:     true,
		`"a,b,c"`:         true,
		`"unix:/a/api"`:   true,
		`a,b`:             false,
		`http://a/ann's`:  false,
		`unix:/ann's/api`: false,
	} {
		c, err := client.New(list, "", client.WithTransport(noHosts{}))
		if err != nil {
			t.Errorf("%s: %v", list, err)
			continue
		}

		_, err = c.Status(t.Context())
		if _, ok := errors.AsType[*client.UnreachableError](err); !ok || strings.Contains(err.Error(), "in quotes") != quoted {
			t.Errorf("%s: the error is %v", list, err)
		}
		c.Close()
	}
}
