package main

import (
	"os"
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

func TestSmoke(t *testing.T) {
	// PostgreSQL may run as another user, who cannot enter the test's directory.
	smoke.Run(t, []string{"-quick", "-dir", os.TempDir(), "-kills", "1", "-only", "c=16|adds|start"}, []string{
		`empty jobs c=16: kith \d+/s nats \d+/s ratio \S+`,
		`jobs of 10 ms c=16: kith \d+/s nats-defaults \d+/s ratio \S+`,
		`adds c=64: kith \d+/s nats \d+/s ratio \S+`,
		`transactions per job, jobs with a write c=16: kith 1\S*`,
		delayP50 + `: kith \S+ ms nats \S+ ms ratio \S+`,
		restartedName + `: kith \S+ s`,
	})
}
