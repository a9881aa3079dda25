package programs

import (
	"context"
	"testing"
	"time"
)

// hold takes the lock "job" on a node, and keeps it.
func (p *program) hold(name string) {
	_, err := p.Node(name).Lock("job").Acquire(p.t.Context())
	p.must(err)
}

// standBy waits for the lock "job" on charlie.
func (p *program) standBy(ctx context.Context) error {
	held, err := p.Node("charlie").Lock("job").Acquire(ctx)
	if err != nil {
		return err
	}
	return held.Release(ctx)
}

// kill records how long the lock of a node takes to pass on after its process has died. The node
// then starts again.
func (p *program) kill(holder string) {
	p.takeover(func() { p.Kill(holder) }, p.standBy)
	p.restart(holder)
}

func TestHolderIsKilled(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		p.kill("bravo")
	})
}

func TestHolderIsKilledAsRaftLeader(t *testing.T) {
	run(t, func(p *program) {
		p.hold("alpha")
		p.kill("alpha")
	})
}

// An observer takes the lock as its first act, and dies at once.
func TestHolderIsKilledAsObserver(t *testing.T) {
	run(t, func(p *program) {
		p.observe("web")
		p.hold("web")
		p.kill("web")
	})
}

func TestHolderIsKilledAgainAndAgain(t *testing.T) {
	run(t, func(p *program) {
		for range 4 {
			p.hold("bravo")
			p.kill("bravo")
		}
	})
}

func TestHolderIsKilledAfterQuietMinutes(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		time.Sleep(3 * time.Minute)
		p.kill("bravo")
	})
}

func TestHolderIsKilledBesideWriters(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		defer p.pool(8, 5*time.Second, p.write(4<<10))()
		time.Sleep(time.Second)
		p.kill("bravo")
	})
}

// A firewall loses its state, so that all connections are new.
func TestHolderIsKilledAfterResets(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		p.ResetConnections("bravo")
		time.Sleep(time.Second)
		p.kill("bravo")
	})
}

func TestHolderIsKilledAfterOutage(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		p.cutOff("bravo", 2*time.Second)
		time.Sleep(2500 * time.Millisecond)
		p.kill("bravo")
	})
}

// The Raft leader that sees the observer die did not lead when the observer started.
func TestHolderIsKilledAfterRollOut(t *testing.T) {
	run(t, func(p *program) {
		p.observe("web")
		p.hold("web")
		p.rollOut(func(string) {})
		p.kill("web")
	})
}

func TestHolderLosesPower(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		p.takeover(func() { p.PowerOff("bravo") }, p.standBy)
		p.restart("bravo")
	})
}

func TestHolderCloses(t *testing.T) {
	run(t, func(p *program) {
		p.hold("bravo")
		p.takeover(func() { p.must(p.Node("bravo").Close()) }, p.standBy)
		p.restart("bravo")
	})
}
