package main

import (
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

func TestSmoke(t *testing.T) {
	smoke.Run(t, []string{"-quick"}, []string{
		`forwarded requests c=64: kith \d+/s proxy \d+/s ratio \S+`,
		`local requests c=64: kith \d+/s bare \d+/s ratio \S+`,
		restartFailures + `: kith 0`,
		takeover + `: kith \S+ ms`,
		idleSockets + `: kith 300 sockets`,
	})
}
