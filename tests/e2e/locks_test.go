//go:build unix

package e2e

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/check"
)

// handover makes a client on the named node hold q, and one on another node wait for it. granted
// waits until the second one holds, and returns the time when it did.
func (c *cluster) handover(name string, q Queue) (first *Holder, granted func() (*Holder, time.Time)) {
	c.T.Helper()
	i := slices.Index(c.Names, name)
	first, err := c.Contender(i).Acquire(q, patience)
	if err != nil {
		c.T.Fatalf("%s: %v", name, err)
	}
	next := c.Contender(i + 1)
	var second *Holder
	var at time.Time
	done := make(chan struct{})
	go func() {
		defer close(done)
		second, err = next.Acquire(q, patience)
		at = time.Now()
	}()
	c.Eventually("the second client to wait", func() bool {
		slots, err := next.ReadQueue(q)
		return err == nil && len(slots) == 2
	})
	return first, func() (*Holder, time.Time) {
		c.T.Helper()
		if <-done; err != nil {
			c.T.Fatalf("%s: %v", c.Names[(i+1)%len(c.Names)], err)
		}
		return second, at
	}
}

// finish writes and releases.
func finish(h *Holder) {
	h.T.Helper()
	if r := h.Write(h.T.Context()); r.Outcome != outcome.Done {
		h.T.Errorf("guarded write: %v", r)
	}
	if err := h.Release(); err != nil {
		h.T.Error(err)
	}
}

// awaitSentinels waits until all other nodes would detect a crash of this one (S12). A node can be
// ready before that. The nodes must log at the debug level.
func (c *cluster) awaitSentinels(name string) {
	c.T.Helper()
	for _, voter := range c.Others(name) {
		c.Eventually("a sentinel from "+voter+" to "+name, func() bool {
			target, _ := c.Status(name)
			opened := fmt.Sprintf(`"sentinel opened" process=%d .*direct=true peer_incarnation=%d\b`, c.Node(voter).PID(), target.Incarnation)
			log, _ := os.ReadFile(c.LogPath(voter))

			s, _ := c.Status(voter)
			connected := slices.ContainsFunc(s.Members, func(m kith.ConsensusMember) bool { return m.Name == name && m.Connected })
			return connected && regexp.MustCompile(opened).Match(log)
		})
	}
}

// TestLockOfKilledProcessIsFreeAtOnce kills the process of a holder, at times the leader: the
// next one holds after a small part of the session's time.
func TestLockOfKilledProcessIsFreeAtOnce(t *testing.T) {
	c := newCluster(t, "alpha", "bravo", "charlie")
	c.LogLevel = slog.LevelDebug
	c.Heal() // starts all nodes
	for round := range 6 {
		victim := c.Leader()
		if round%2 == 0 {
			victim = c.Others(victim)[0]
		}
		q := []Queue{Lock, Group}[round/2%2]
		first, granted := c.handover(victim, q)
		c.awaitSentinels(victim)
		killed := time.Now()
		c.Kill(victim)
		second, at := granted()
		t.Logf("round %d: %s was free after %v", round, q.Name, at.Sub(killed))
		if at.Sub(killed) > kith.DefaultSessionTTL/3 {
			t.Errorf("round %d: %s was free only after %v", round, q.Name, at.Sub(killed))
		}
		first.WaitEnd()
		finish(second)
		c.Heal()
	}
	c.WaitQueuesEmpty()
	c.Verify("go test -run TestLockOfKilledProcessIsFreeAtOnce ./tests/e2e", "guarded/")
}

// TestPausedHolderCannotWrite pauses the process of a holder until another one holds: its
// guarded write is then refused, and its release reports that the lock was lost.
func TestPausedHolderCannotWrite(t *testing.T) {
	long.Test(t)
	c := startCluster(t, "alpha", "bravo", "charlie")
	for round := range 2 {
		victim := c.Leader()
		if round == 0 {
			victim = c.Others(victim)[0]
		}
		first, granted := c.handover(victim, Lock)
		if r := first.Write(t.Context()); r.Outcome != outcome.Done {
			t.Fatal(r)
		}
		paused := time.Now()
		first.Process.Pause()
		c.ClientsStopped(victim)
		late := make(chan check.Result, 1)
		go func() { late <- first.Write(t.Context()) }() // the node reads it when it resumes
		second, at := granted()
		if at.Sub(paused) < kith.DefaultSessionTTL/2 {
			t.Errorf("round %d: the lock of a paused process was free after %v", round, at.Sub(paused))
		}
		first.Process.Resume()
		if r := <-late; !r.NotHeld || !errors.Is(r.Err, kv.ErrNotHeld) {
			t.Errorf("round %d: late write: %v", round, r)
		}
		if err := first.Release(); !errors.Is(err, kith.ErrSessionEnded) {
			t.Errorf("round %d: release of a lost lock: %v", round, err)
		}
		finish(second)
	}
	c.WaitQueuesEmpty()
	c.Verify("go test -run TestPausedHolderCannotWrite ./tests/e2e", "guarded/")
}
