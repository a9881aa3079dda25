package doctor

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/node/health"
)

const (
	// minVacancy is the shortest time for which requests find no server before that is reported. It
	// allows for a takeover, and for a successor that loads its state.
	minVacancy = 30 * time.Second
	// vacancyReported is how long after the last request a vacancy is reported.
	vacancyReported = time.Minute
	// vacancyProbed is how long after the last request it is probed, so that rare requests add up.
	vacancyProbed = 5 * time.Minute
	// vacancyWarningPause is the least time between two warnings of a node.
	vacancyWarningPause = time.Minute
)

// vacancyWatch finds the groups and sets whose HTTP requests no leader or owner serves. Its probes
// show that a vacancy has lasted between two requests, and detect its end without a further
// request.
type vacancyWatch struct {
	probing atomic.Bool
	warned  time.Time // belongs to the round that has set probing
	found   atomic.Pointer[[]health.Vacancy]
}

// lasting returns the vacancies that are reported, sorted by name. It is safe for concurrent use.
func (w *vacancyWatch) lasting() []health.Vacancy {
	if found := w.found.Load(); found != nil {
		return *found
	}
	return nil
}

// watchVacancies is one round of the watch. It does not block.
func (m *Monitor) watchVacancies(ctx context.Context, hasLeader bool, probes *sync.WaitGroup) {
	w, all := &m.vacancies, m.Duties.Vacancies.All()
	if len(all)+len(w.lasting()) == 0 || w.probing.Swap(true) {
		return
	}

	probes.Go(func() {
		defer w.probing.Store(false)
		found := m.probeVacancies(ctx, hasLeader, all)
		w.found.Store(&found)

		if len(found) > 0 && time.Since(w.warned) >= vacancyWarningPause {
			w.warned = time.Now()
			m.Duties.Log.Warn("no leader or owner serves HTTP requests", "problem", found[0].String(), "others", len(found)-1)
		}
	})
}

// probeVacancies forgets the vacancies that have ended, and returns those to report.
func (m *Monitor) probeVacancies(ctx context.Context, hasLeader bool, all []duty.Vacancy) []health.Vacancy {
	causes, vacant := make([]duty.Cause, len(all)), make([]bool, len(all))
	var probes sync.WaitGroup
	for i, v := range all {
		if hasLeader && time.Since(v.Last) < vacancyProbed { // without a leader no duty can move, and another finding reports that
			probes.Go(func() { causes[i], vacant[i] = v.Prober.Probe(ctx, v.ID) })
		}
	}
	probes.Wait()

	var found []health.Vacancy
	for i, v := range all {
		switch {
		case !vacant[i]:
			m.Duties.Vacancies.Forget(v.ID)
		case v.Last.Sub(v.First) >= max(minVacancy, 2*m.SessionTTL) && time.Since(v.Last) < vacancyReported:
			found = append(found, health.Vacancy{
				Name:    v.ID.Name,
				IsSet:   v.ID.Count != 0,
				Shard:   v.ID.Index,
				Holder:  causes[i].Holder,
				Mistake: causes[i].Mistake,
			})
		}
	}

	slices.SortFunc(found, func(a, b health.Vacancy) int { return cmp.Compare(a.Name, b.Name) })
	return found
}
