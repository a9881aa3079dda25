package membership

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// minSyncInterval is the time between two exchanges of all members in a small cluster. In a
	// large one it is syncPerMember for each member, which keeps the bytes per second constant.
	minSyncInterval = 15 * time.Second
	syncPerMember   = 500 * time.Millisecond

	// silentProbes is how many probe intervals may pass in which no member probes this node. Each
	// interval has one such probe on average, so ten pass by chance once in 22,000 times.
	silentProbes = 10
)

// syncInterval returns the time between two exchanges in a cluster of n members.
func syncInterval(n int) time.Duration {
	return max(minSyncInterval, time.Duration(n)*syncPerMember)
}

// syncState exchanges all members with another node (memberlist's push/pull), which repairs what
// lost packets have left behind. It runs until the Gossip is closed.
//
// It also does so when no member probes this node any more. The others have then declared it
// failed while it was paused or cut off. They do not look for an observer, and they answer its
// probes, so it would not notice otherwise.
func (g *Gossip) syncState() {
	regular := time.NewTimer(minSyncInterval + rand.N(minSyncInterval))
	defer regular.Stop()

	patience := silentProbes * observerProbeFactor * g.timing.ProbeInterval
	wait := patience
	silence := time.NewTimer(wait)
	defer silence.Stop()

	for {
		select {
		case <-g.ctx.Done():
			return

		case <-regular.C:
			g.syncWithAny(func(Member) bool { return true })
			regular.Reset(syncInterval(g.members.running()))

		case <-silence.C:
			// Listed peers are asked, because the observers that this node knows may be gone.
			if g.probed.Swap(false) {
				wait = patience
			} else if g.syncWithAny(func(m Member) bool { return !m.Observer }) {
				// If the silence lasts, UDP is blocked, and more exchanges do not help.
				wait = min(2*wait, max(patience, syncInterval(g.members.running())))
			}
			silence.Reset(wait)
		}
	}
}

// syncWithAny exchanges all members with a random live one that is eligible, and reports whether
// that has succeeded.
func (g *Gossip) syncWithAny(eligible func(Member) bool) bool {
	members := slices.DeleteFunc(g.members.snapshot(), func(m Member) bool {
		return m.Local || m.Status != StatusAlive || !eligible(m)
	})
	if len(members) == 0 || g.leaving.Load() {
		return false
	}

	m := members[rand.IntN(len(members))]
	_, err := g.list.Join([]string{m.Name + "/" + m.Addr.String()}) // memberlist logs the error
	return err == nil
}
