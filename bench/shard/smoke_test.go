package main

import (
	"testing"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

// TestSmoke runs all measurements briefly.
func TestSmoke(t *testing.T) {
	smoke.Run(t, []string{"-quick"}, []string{
		`owner killed vs etcd: kith \S+ ms etcd \S+ ms ratio \S+`,
		`owner killed vs ring: kith \S+ ms ring \S+ ms ratio \S+`,
		`pause, time with no owner: kith \S+ ms etcd \S+ ms ratio \S+`,
		`join, spread: kith [01] ring \d+ ratio \S+`,
		`rolling restart, time with two owners: kith 0 ms etcd 0 ms ratio \S+`,
		`rolling restart, failed calls: kith \d+ ring \d+ ratio \S+`,
		`takeover with state: kith \S+ ms etcd \S+ ms ratio \S+`,
		`appends c=64: kith \d+/s puts \d+/s ratio \S+`,
		`appends on many shards c=64: kith \d+/s puts \d+/s ratio \S+`,
		`appends on many shards c=64: kith \d+/s same-keys \d+/s ratio \S+`,
		`appends with results and request IDs c=64: kith \d+/s plain \d+/s ratio \S+`,
		`CPU per event, struct of 10 KB c=64: kith \S+ µs`,
		`bad release, failed calls after 10 s: kith \d+ etcd \d+ ratio \S+`,
		`calls by key c=64: kith \d+/s request \d+/s ratio \S+`,
		`memory of a worker, growth: kith \S+`,
		`rebalancing after a join, growth: kith \S+`,
		`idle CPU of six workers, ten times the shards: kith \S+ %`,
	})
}
