package main

import (
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

func TestSmoke(t *testing.T) {
	smoke.Run(t, []string{"-quick"}, []string{`peak memory: kith \S+ MiB`, `peak memory with GOMEMLIMIT: kith \S+ MiB`})
}
