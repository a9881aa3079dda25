package client_test

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
)

func TestAddressesInQuotes(t *testing.T) {
	for _, list := range []string{
		`""`, `"a"`, `"a":1`, `"a:1"`, `'a,b'`, `"a,b,c"`, `"a","b"`, `"a:1,b:2,c:3"`, `"http://a,b,c"`, `a:1, "b:2"`, `"unix:/a/api"`,
	} {
		if _, err := client.New(list, ""); err == nil || !strings.Contains(err.Error(), "in quotes") {
			t.Errorf("%s: the error is %v", list, err)
		}
	}

	for _, list := range []string{`http://a/ann's`, `unix:/ann's/api`} {
		c, err := client.New(list, "")
		if err != nil {
			t.Fatalf("%s: %v", list, err)
		}
		c.Close()
	}
}
