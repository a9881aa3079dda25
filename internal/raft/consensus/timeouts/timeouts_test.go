package timeouts_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith"
	to "github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// These are promised in docs/design/promises.md.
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
		{"a far voter without entries frees its locks in time", to.Stale + to.Repair(time.Minute, ttl) + ttl, progress},
		{"also with a stretched session", to.Stale + to.Repair(time.Minute, 2*ttl) + 2*ttl, progress},
		{"a near one renews no longer for a repair", to.Repair(roundTrip/15, ttl), time.Nanosecond},

		{"a complaint counts until the next one", to.Ping + roundTrip, to.Complaint},
		{"an observer may miss a ping", 2*to.Ping + roundTrip, to.ObserverSilence},
		{"an idle observer is not stalled", 2 * to.Ping, to.Stale},
		{"an observer dials again before it is removed", to.ObserverSilence + to.Retry, to.ObserverGone},
		{"saturation excuses a whole silence", to.ObserverSilence + to.Ping, to.Saturated},
		{"the observer gives a connection up first", to.Saturated + to.ObserverSilence, to.MemberPatience},

		{"a session across zones does not stretch", to.RepairElections*to.Election + to.Slowness(roundTrip/5, to.SlowSync/10), ttl},
		{"a far cluster has longer sessions", ttl, to.RepairElections*to.Election + to.Slowness(roundTrip/2, 0)},
		{"so has one with slow disks", ttl, to.RepairElections*to.Election + to.Slowness(0, to.SlowSync/2)},
		{"they allow for a broken link", to.LinkSilence + 2*to.Report + ttl/5, to.RepairElections * to.Election},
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

func TestFloorIgnoresShortDelays(t *testing.T) {
	var f to.Floor
	now := time.Hour
	hold := func(delay, period time.Duration) (highest time.Duration) {
		for end := now + period; now < end; now += to.Tick {
			highest = max(highest, f.Add(delay, now))
		}
		return highest
	}

	got := [...]time.Duration{hold(9, to.Lasting), hold(2, time.Minute), hold(9, to.Lasting), hold(9, to.Lasting), hold(0, to.Tick)}
	if want := [...]time.Duration{0, 2, 2, 9, 0}; got != want {
		t.Errorf("the lasting delays are %d, want %d", got, want)
	}
}

func TestDefaultIsPublic(t *testing.T) {
	if to.Election != kith.DefaultElectionTimeout {
		t.Errorf("the election timeout is %v, and package kith says %v", to.Election, kith.DefaultElectionTimeout)
	}
}
