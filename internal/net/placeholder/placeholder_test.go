package placeholder_test

import (
	"testing"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/placeholder"
)

func TestCheck(t *testing.T) {
	for _, address := range []string{"0.0.0.1:7000", "0.0.4.0:7000", "[100::1]:7000"} {
		if err := placeholder.Check(address); link.FailureOf(err) != link.FailureOther {
			t.Errorf("%s: %v, want an error that is neither a refusal nor a time-out", address, err)
		}
	}

	for _, address := range []string{"0.0.0.0:7000", "[::]:7000", ":7000", "10.0.0.1:7000", "[::1]:7000", "node:7000"} {
		if err := placeholder.Check(address); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}
