package observers_test

import (
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// The observer answers every probe, but its checkup is too large for its link.
func TestDoctorMissesNoCheckup(t *testing.T) {
	sim.WithObservers(t, 1, sim.Quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		name := observers[0].Name()
		c.AwaitAlive()
		c.DropLargePackets(name)

		if findings := sim.Diagnose(t, c, c.Node("alpha")); !sim.Blames(findings, name) {
			t.Errorf("doctor does not name %s: %+v", name, findings)
		}
	})
}
