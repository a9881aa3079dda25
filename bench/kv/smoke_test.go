package main

import (
	"testing"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

// TestSmoke runs a selection of measurements briefly.
func TestSmoke(t *testing.T) {
	for _, test := range []struct {
		systems, only string
		figures       []string
	}{
		{"kith,etcd", `puts leader( over HTTP)? c=1$|^linearizable reads follower c=64|^updates|^adds|session keys|killed.*write$|memory per|restart|^puts among|collection|allocations|^list of`, []string{
			`puts leader c=1: kith \d+/s etcd \d+/s ratio \d+\.\d`,
			`puts leader over HTTP c=1: kith \d+/s etcd \d+/s ratio \d+\.\d`,
			`linearizable reads follower c=64: kith \d+/s etcd \d+/s ratio \d+\.\d`,
			`CPU per 10k linearizable reads follower c=64: kith \S+ s etcd \S+ s ratio \d+\.\d`,
			`updates of one key c=64: kith \d+/s etcd \d+/s ratio \S+`,
			`adds to one key c=64: kith \d+/s own-puts \d+/s ratio \S+`,
			`adds to one key c=64: kith \d+/s etcd \d+/s ratio \S+`,
			`heap of 100000 session keys: kith \S+ MiB`,
			`leader killed to first write: kith \S+ ms etcd \S+ ms ratio \d+\.\d`,
			`memory per million keys in one server: kith \S+ MiB etcd \S+ MiB ratio \S+`,
			`restart of a killed server with a million keys: kith \S+ ms etcd \S+ ms ratio \d+\.\d`,
			`puts among a million keys c=64: kith \d+/s etcd \d+/s ratio \S+`,
			`CPU of a collection with a million keys: kith \S+ ms`,
			`allocations of a put in three nodes: kith \S+`,
			`CPU of a list of 1000 keys over HTTP: kith \S+ ms etcd \S+ ms ratio \S+`,
		}},
		{"kith", `handover|paused`, []string{
			`limit for one caller: \d+ writes per second .*`,
			`CPU of a handover with 2000 waiters over HTTP: kith \S+ ms`,
			`CPU of a handover, 2000 waiters to 200, over HTTP: kith \S+`,
			`memory of a write of 1 MB with 200 paused watchers over HTTP: kith \S+ MiB`,
		}},
		{"kith,dragonboat,hashicorp", `puts leader c=1$`, []string{
			`puts leader c=1: kith \d+/s dragonboat \d+/s ratio \d+\.\d`,
			`puts leader c=1: kith \d+/s hashicorp \d+/s ratio \d+\.\d`,
			`puts of one caller: kith \d+/s limit \d+/s ratio \S+`,
		}},
		{"kith,etcd,dragonboat", `zones: read p99 at a follower|idle`, []string{
			`zones: read p99 at a follower: kith \S+ ms etcd \S+ ms ratio \S+`,
			`zones: read p99 at a follower: kith \S+ ms dragonboat \S+ ms ratio \S+`,
			`zones: read p99 at a follower: kith \S+ ms limit \S+ ms ratio \S+`,
			`large writes across zones: read p99 at a follower: kith \S+ ms`,
			`idle CPU of three nodes: kith \S+ % etcd \S+ % ratio \S+`,
		}},
		{"kith,etcd", `^slow leader disk`, []string{
			`slow leader disk: put p50 at a follower: kith \S+ ms etcd \S+ ms ratio \S+`,
			`slow leader disk: read p50 at a follower: kith \S+ ms sound \S+ ms ratio \S+`,
		}},
		{"kith,nats", `puts leader c=1$|local reads .*c=1$`, []string{
			`puts leader c=1: kith \d+/s nats \d+/s ratio \d+\.\d`,
			`local reads follower c=1: kith \d+/s nats \d+/s ratio \d+\.\d`,
		}},
	} {
		t.Run(test.systems, func(t *testing.T) {
			smoke.Run(t, []string{"-quick", "-extra", "-million", "12000", "-systems", test.systems, "-only", test.only}, test.figures)
		})
	}
}

// TestInterrupt: an interrupt ends all children.
func TestInterrupt(t *testing.T) {
	smoke.Interrupt(t, []string{"-systems", "etcd", "-time", "1h", "-only", "^puts leader c=1$"}, "puts leader", harness.ClusterSize+1)
}
