package main

import (
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

func TestSmoke(t *testing.T) {
	smoke.Run(t, []string{"-quick"}, []string{
		lockP99 + `: kith \S+ ms etcd \S+ ms ratio \S+`,
		goodput + `: kith \d+/s capacity \d+/s ratio \S+`,
		listedPuts + `: kith \d+/s alone \d+/s ratio \S+`,
		peakMemory + `: kith \S+ MiB`,
	})
}
