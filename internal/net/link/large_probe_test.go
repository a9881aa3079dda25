package link_test

import (
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/kithtest/memnet"
)

func TestProbeLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		alpha := listen(t, n, alphaAddr, "alpha", clusterkey.Key{})
		defer alpha.Close()
		bravo := listen(t, n, bravoAddr, "bravo", clusterkey.Key{})
		defer bravo.Close()
		call := link.Call{Name: "bravo", Addr: "10.0.0.2:8000", Purpose: link.Probe}

		if err := alpha.ProbeLarge(t.Context(), call); err != nil {
			t.Errorf("without a fault: %v", err)
		}

		n.LimitPackets(alphaAddr, bravoAddr, 9000)
		if _, _, err := alpha.Dial(t.Context(), call); err != nil {
			t.Errorf("a small probe: %v", err)
		}
		if err := alpha.ProbeLarge(t.Context(), call); link.FailureOf(err) != link.FailureSilent {
			t.Errorf("a large probe: %v, want silence", err)
		}
	})
}
