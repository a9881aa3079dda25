package timeouts_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith"
	to "github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// These are promised in docs/guarantees.md.
const (
	roundTrip = 300 * time.Millisecond // of a sound cluster, at most
	progress  = 15 * time.Second
)

func TestInequalities(t *testing.T) {
	const (
		heartbeat = to.HeartbeatTicks * to.Tick
		election  = 2 * to.Election // raft waits for up to two timeouts
		ttl       = kith.DefaultSessionTTL
		// A node renews after a fifth of the TTL, and its grace is an eighth at most.
		spare = ttl - ttl/5 - ttl/8
	)

	for _, c := range []struct {
		why             string
		shorter, longer time.Duration
	}{
		{"lost heartbeats begin no election", 3 * heartbeat, to.Election},
		{"the slowest sound cluster can elect", 2*roundTrip + 2*to.SlowSync, to.MaxElection},
		{"a second election causes no warning", 2 * election, to.NoLeader},
		{"the others campaign while a voter abstains", 2 * to.MaxElection, to.Abstention},
		{"a voter that abstains in vain still makes progress", to.Abstention + election, progress},
		{"sessions outlast three elections and the grace", 3*election + kith.MinSessionTTL/8, kith.MinSessionTTL},
		{"a renewal is repeated in time after an election", election + to.Retry, spare},

		{"an entry may wait for the fsync before its own", 2 * to.SlowSync, to.SlowWrite},
		{"a leader hands over before it stalls", to.SlowWrite + to.Report + to.Election, to.Stale},
		{"sessions outlast a leader whose disk hangs", to.SlowWrite + to.Report + election, spare},
		{"a sound node does not lag", to.SlowWrite + roundTrip, to.Lag},
		{"a normal lag is not reported", to.Lag, to.Stale},
		{"a member lags before it is stuck", 2 * to.Lag, to.Stuck},
		{"the locks of a stalled leader pass on in time", to.Stale + election + ttl, progress},

		{"a sound link always has a fresh report", to.Report + roundTrip, to.FreshReport},
		{"no voter seems to reach a member that the leader has given up", to.FreshReport, to.LinkSilence},
		{"a dead link is not taken for lost large packets", to.LinkSilence, to.MarkSilence},
		{"a paced learner may miss a heartbeat", 2 * to.PacedHeartbeat, to.LinkSilence},
		{"a voter that is cut from the leader keeps its session", to.LinkSilence + 2*to.Report + to.Election, spare},
		{"the locks behind lost large packets pass on in time", to.MarkSilence + 2*to.LargeProbe + election + ttl, progress},

		{"a complaint counts until the next one", to.Ping + roundTrip, to.Complaint},
		{"an observer may miss a ping", 2*to.Ping + roundTrip, to.ObserverSilence},
		{"an idle observer is not stalled", 2 * to.Ping, to.Stale},
		{"an observer dials again before it is removed", to.ObserverSilence + to.Retry, to.ObserverGone},
		{"saturation excuses a whole silence", to.ObserverSilence + to.Ping, to.Saturated},
		{"the observer gives a connection up first", to.Saturated + to.ObserverSilence, to.MemberPatience},

		{"a calm session does not stretch", to.SessionElections*to.Election + to.Slowness(roundTrip/3, to.SlowSync/5), ttl},
		{"the farthest sound cluster has longer sessions", ttl, to.SessionElections*to.Election + to.Slowness(roundTrip, 0)},
		{"so has the one with the slowest disks", ttl, to.SessionElections*to.Election + to.Slowness(0, to.SlowSync)},
		{"an election stretches no session", election + to.Retry, to.Lasting},
		{"takeovers are fast two minutes after a load", to.Lasting + to.Calm + kith.DefaultLongestSessionTTL + ttl, 2 * time.Minute},

		{"a probe can connect and shake hands", 3 * roundTrip, to.CrashProbe},
		{"a crash report counts until the next one", to.Retry + to.CrashProbe + roundTrip, to.CrashReport},
	} {
		if c.shorter >= c.longer {
			t.Errorf("%s only if %v is less than %v", c.why, c.shorter, c.longer)
		}
	}
}

func TestDefaultIsPublic(t *testing.T) {
	if to.Election != kith.DefaultElectionTimeout {
		t.Errorf("the election timeout is %v, and package kith says %v", to.Election, kith.DefaultElectionTimeout)
	}
}
