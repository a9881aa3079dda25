package faults_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// Default sessions outlast the replacement of a silent leader on far links and slow disks.
func TestSessionsOutlastSlowElection(t *testing.T) {
	long.Test(t)
	for _, slow := range []struct{ delay, sync time.Duration }{{sim.FarDelay, 0}, {0, sim.SlowestSync}, {sim.FarDelay, sim.SlowestSync}} {
		t.Run(fmt.Sprintf("delay=%v sync=%v", slow.delay, slow.sync), func(t *testing.T) {
			opts := kithtest.Options{Conditions: memnet.Conditions{Delay: slow.delay}, Logger: faultsLogger()}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				sim.SlowSyncs(c, kithtest.Names(3), slow.sync)
				harm := watchHarm(t, c)
				defer writeInTurns(t, c, nil)()
				time.Sleep(recoveryTime)

				c.PowerOff(sim.AwaitLeader(t, c).Name())
				time.Sleep(recoveryTime + kith.DefaultSessionTTL)
				harm.check(t, tolerance{sound: c.Nodes(), elections: 1, reruns: 2})
			})
		})
	}
}
