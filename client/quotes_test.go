package client_test

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
)

// Quotes around a list spoil only its first and last address, so the client works with the others.
func TestAddressesInQuotes(t *testing.T) {
	for list, refused := range map[string]bool{
		`"a"`:             true,
		`'a,b'`:           true,
		`"a","b","c"`:     true,
		`"a:1,b:2,c:3"`:   true,
		`"http://a,b,c"`:  true,
		`"unix:/a/api"`:   true,
		`a:1,"b:2"`:       true,
		`"a,b,c"`:         false,
		`unix:/ann's/api`: false,
	} {
		c, err := client.New(list, "")
		if err == nil {
			c.Close()
		}
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "in quotes") {
			t.Errorf("%s: the error is %v", list, err)
		}
	}
}
