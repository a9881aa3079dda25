package consensus_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// TestTransferOutlastsSlowElection: while there is no leader, voters count as not connected until
// they are heard again. That must not fail the transfer that has caused the election.
func TestTransferOutlastsSlowElection(t *testing.T) {
	opts := kithtest.Options{Conditions: memnet.Conditions{Delay: 60 * time.Millisecond}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for _, name := range []string{"charlie", "bravo", "charlie"} {
			time.Sleep(3 * time.Second)
			if err := c.Node("alpha").TransferLeader(t.Context(), name); err != nil {
				t.Fatal(err)
			}
		}
	})
}
