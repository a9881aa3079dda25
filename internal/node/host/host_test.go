package host

import (
	"errors"
	"strings"
	"syscall"
	"testing"
)

func TestAddressesError(t *testing.T) {
	for _, test := range []struct {
		cause   error
		system  string
		netlink bool
	}{
		{syscall.EAFNOSUPPORT, "linux", true},
		{syscall.EPERM, "linux", true},
		{syscall.EMFILE, "linux", false},
		{syscall.EPERM, "darwin", false},
	} {
		err := addressesError(test.cause, test.system)
		if !errors.Is(err, test.cause) || strings.Contains(err.Error(), "AF_NETLINK") != test.netlink {
			t.Errorf("%v on %s: %v", test.cause, test.system, err)
		}
	}
}
