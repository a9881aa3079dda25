package main

import (
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

func TestSmoke(t *testing.T) {
	smoke.Run(t, []string{"-quick"}, []string{
		inRamp + `: kith \d+ goroutines etcd-60s \d+ goroutines ratio \S+`,
		inStep + `: kith \d+ goroutines etcd \d+ goroutines ratio \S+`,
		workDone + `: kith \d+/s without \d+/s ratio \S+`,
		takeover + `: kith \S+ s etcd \S+ s ratio \S+`,
	})
}
