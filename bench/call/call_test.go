package main

import (
	"os/exec"
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

// TestSmoke runs all measurements briefly.
func TestSmoke(t *testing.T) {
	t.Chdir("..") // from there the benchmark reads the example's client
	metrics := []string{
		`direct calls c=1 vs nats: kith \d+/s nats \d+/s ratio \d+\.\d`,
		`calls to the leader c=1 vs nats: kith \d+/s nats \d+/s ratio \d+\.\d`,
	}
	if exec.Command("/usr/bin/python3", "-c", "import celery, redis").Run() == nil {
		metrics = append(metrics, `calls through Redis c=1 vs celery: kith \d+/s celery \d+/s ratio \d+\.\d`)
	}
	smoke.Run(t, []string{"-quick"}, metrics)
}
