package supervise

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLocalGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := t.TempDir() // no other process of the machine uses it
		first, second, standby, other := OpenLocalGroup(name), OpenLocalGroup(name), OpenLocalGroup(name), OpenLocalGroup(name+"2")
		for _, g := range []*LocalGroup{first, second, standby, other} {
			defer g.Close()
		}
		isIdle := func(g *LocalGroup) bool { return g.IfIdle(func() {}) }

		leave := first.Enter(t.Context())
		second.Enter(t.Context())
		if leave(); isIdle(standby) || !isIdle(other) {
			t.Error("an active member must hold back the standbys of its group, and no others")
		}
		second.Close() // as by a kill

		const script = 3 * time.Second
		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopping.Go(func() { standby.IfIdle(func() { time.Sleep(script) }) })
		synctest.Wait()
		began := time.Now()
		if first.Enter(t.Context()); time.Since(began).Truncate(time.Second) != script {
			t.Errorf("a member has become active after %v, beside a stop script of %v", time.Since(began), script)
		}
	})
}

func TestLocalGroupWithoutMarks(t *testing.T) {
	g := OpenLocalGroup(t.TempDir())
	g.Close() // from now on each lock fails
	g.IfIdle(func() { t.Error("a standby that cannot see other members has run its stop script") })
}
