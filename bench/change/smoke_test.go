package main

import (
	"testing"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

// TestSmoke runs all measurements briefly.
func TestSmoke(t *testing.T) {
	smoke.Run(t, []string{"-quick"}, []string{
		`new cluster to first write: kith \S+ ms etcd \S+ ms ratio \S+`,
		`stop of an idle follower: kith \S+ ms etcd \S+ ms ratio \S+`,
		`stop of an idle leader: kith \S+ ms etcd \S+ ms ratio \S+`,
		`stop of all servers at once: kith \S+ ms etcd \S+ ms ratio \S+`,
		`restart of all servers to first write: kith \S+ ms etcd \S+ ms ratio \S+`,
		`stop of an idle observer: kith \S+ ms`,
		`killed server dropped from the members: kith \S+ ms memberlist \S+ ms ratio \S+`,
		`empty node to voter: kith \S+ ms etcd \S+ ms ratio \S+`,
		`p99 of writes meanwhile: kith \S+ ms etcd \S+ ms ratio \S+`,
		`edit of the peers list applied on all nodes, p50: kith \S+ ms etcd \S+ ms ratio \S+`,
		`edit of the peers list applied on all nodes, p99: kith \S+ ms etcd \S+ ms ratio \S+`,
		`failed writes in a rolling restart: kith \d+ etcd \d+ ratio \S+`,
		`worst write in a rolling restart: kith \S+ ms etcd \S+ ms ratio \S+`,
	})
}

// TestInterrupt: an interrupt ends all children.
func TestInterrupt(t *testing.T) {
	smoke.Interrupt(t, []string{"-systems", "kith", "-edits", "1000000", "-size", "1", "-starts", "0"}, "kith, round 1", harness.ClusterSize+1)
}
