package doctor

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/net/httpstream"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/membership"
)

// minOutage is the shortest time for which a holder is unreachable before it is reported.
const minOutage = 10 * time.Second

// forwardWatch finds the holders that package forward cannot reach. It repeats the attempts that had
// no answer, so that the finding begins and ends without further requests.
type forwardWatch struct {
	probing atomic.Bool
	found   atomic.Pointer[[]health.UnreachableHolder]
}

// unreachable returns the holders that are reported, sorted by name. It is safe for concurrent use.
func (w *forwardWatch) unreachable() []health.UnreachableHolder {
	if found := w.found.Load(); found != nil {
		return *found
	}
	return nil
}

// watchForwarding is one round of the watch. It does not block.
func (m *Monitor) watchForwarding(ctx context.Context, hasLeader bool, probes *sync.WaitGroup) {
	missed, lasting := make(map[string][]duty.Attempt), make(map[string][]duty.Attempt) // by holder
	for a, since := range m.Duties.Misses.All() {
		if !hasLeader || !m.stillHolds(a) { // without a leader no duty can move, and another finding reports that
			m.Duties.Misses.Forget(a)
			continue
		}

		missed[a.Holder] = append(missed[a.Holder], a)
		if time.Since(since) >= max(minOutage, 2*m.SessionTTL) { // a takeover is over by then
			lasting[a.Holder] = append(lasting[a.Holder], a)
		}
	}

	var found []health.UnreachableHolder
	for _, name := range slices.Sorted(maps.Keys(lasting)) {
		found = append(found, m.describeHolder(name, lasting[name]))
	}

	w := &m.forwarding
	for _, h := range without(found, w.unreachable()) {
		m.Duties.Log.Warn("cannot forward HTTP requests: the message port of the leader or owner does not answer",
			"peer", h.Name, "address", h.Addr, "duty", h.Duties[0])
	}
	w.found.Store(&found)

	if len(missed) > 0 && !w.probing.Swap(true) {
		probes.Go(func() {
			defer w.probing.Store(false)
			m.probeHolders(ctx, missed)
		})
	}
}

// stillHolds reports whether the node of an attempt runs and has the duty.
func (m *Monitor) stillHolds(a duty.Attempt) bool {
	holder, _ := m.Duties.Holder(a.ID)
	member, _ := m.Gossip.Member(a.Holder)
	return holder == a.Holder && member.Status == membership.StatusAlive
}

// probeHolders opens a stream to each holder. The stream names no duty, so no request runs.
func (m *Monitor) probeHolders(ctx context.Context, missed map[string][]duty.Attempt) {
	ctx, cancel := context.WithTimeout(ctx, minOutage)
	defer cancel()

	var probes sync.WaitGroup
	defer probes.Wait()
	for name, attempts := range missed {
		probes.Go(func() {
			stream, err := m.Messages.OpenStream(ctx, name, httpstream.Subject)
			if err == nil {
				_ = stream.Close()
			}
			for _, a := range attempts {
				m.Duties.Misses.Record(a, err)
			}
		})
	}
}

func (m *Monitor) describeHolder(name string, attempts []duty.Attempt) health.UnreachableHolder {
	h := health.UnreachableHolder{Name: name, Addr: strings.TrimPrefix(m.Messages.Peer(name).Status().Endpoint, "tcp://")}
	for _, a := range attempts {
		h.Duties = append(h.Duties, a.ID.String())
	}
	slices.Sort(h.Duties)
	return h
}

// without returns the holders whose names are not among the known ones.
func without(all, known []health.UnreachableHolder) []health.UnreachableHolder {
	return slices.DeleteFunc(slices.Clone(all), func(h health.UnreachableHolder) bool {
		return slices.ContainsFunc(known, func(k health.UnreachableHolder) bool { return k.Name == h.Name })
	})
}
