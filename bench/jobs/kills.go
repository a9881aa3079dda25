package main

import (
	"slices"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	killedName    = "worker killed to next run"
	restartedName = "worker killed and restarted to next run"

	// killLimit is how long a job may wait after the kill.
	killLimit = 5 * time.Minute
)

func (b *bench) measureKills() error {
	for kill := range b.Kills {
		if i := slices.IndexFunc(b.systems, (*harness.System).IsKith); i >= 0 && b.filter.Match(restartedName) {
			harness.Progress("kill and restart %d of %d", kill+1, b.Kills)
			took, err := b.kill(b.systems[i], true)
			if err != nil {
				return err
			}
			b.report.AddMetric(restartedName, "s", b.systems[i], took.Seconds())
		}
		if !b.filter.Match(killedName) {
			continue
		}

		harness.Progress("kill %d of %d", kill+1, b.Kills)
		took := make([]time.Duration, len(b.systems))
		err := harness.Parallel(len(took), len(took), func(_, i int) (err error) {
			took[i], err = b.kill(b.systems[i], false)
			return err
		})
		if err != nil {
			return err
		}
		for i, sys := range b.systems {
			b.report.AddMetric(killedName, "s", sys, took[i].Seconds())
		}
	}
	return nil
}

// kill returns the time from the kill of a worker until its job starts at another one. Only a node of kith
// can restart.
func (b *bench) kill(sys *harness.System, restart bool) (took time.Duration, _ error) {
	err := b.withSite(sys, 2, func(s *site) error {
		victim, heir := s.workers[0], s.workers[1]
		for _, request := range []struct {
			worker *harness.Child
			method string
			body   any
		}{
			{victim, "fill", fill{Count: 1}},
			{victim, "standBy", standBy{}},
			{victim, "started", started{}},
			{heir, "standBy", standBy{}},
		} {
			if err := request.worker.Call(callLimit, request.method, request.body, nil); err != nil {
				return err
			}
		}
		time.Sleep(time.Second) // the second worker registers

		killed := time.Now()
		b.supervisor.Kill(victim)
		if restart {
			if _, err := s.cluster.Restart(slices.Index(s.cluster.Servers, victim), slices.Index(s.cluster.Servers, heir)); err != nil {
				return err
			}
		}

		var again time.Time
		err := heir.Call(killLimit, "started", started{}, &again)
		took = again.Sub(killed)
		return err
	})
	return took, err
}
