package doctor

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
)

// On nodes with scheduling delays, a linearizable read takes longer than a readiness probe waits.
// While the delays last, the node reads in the background, and probes rely on the last read until
// the next read is overdue.

// confirmHops is how many scheduling delays can lie between two confirmations. A learner needs
// three round trips for a confirmation, and the pause can end late, too.
const confirmHops = 3*late.RoundTrip + 2

// CheckReady returns the reasons why the node is not ready, or the error of ready, which waits for
// the cluster. It blocks until it has the result or ctx ends.
func (m *Monitor) CheckReady(ctx context.Context, ready func(context.Context) error) (reasons []error, err error) {
	f := m.consensusFacts()
	if why := health.Diagnose(health.Facts{Node: f}).Impairment(); why != "" && m.Ended() == nil {
		return []error{errors.New(why)}, nil
	}
	if m.isConfirmed(f.Consensus) {
		return m.Conditions.Unmet(ctx), nil
	}

	var checking sync.WaitGroup
	defer checking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var unmet []error
	checking.Go(func() { unmet = m.Conditions.Unmet(ctx) })
	if err := ready(ctx); err != nil {
		return nil, err
	}
	m.confirmed.Store(new(time.Now()))

	checking.Wait()
	return unmet, nil
}

// readDelay returns the highest scheduling delay on the path of a read. A pause of the process does
// not count: after a pause, the node must show that it has caught up.
func (m *Monitor) readDelay() time.Duration { return max(m.Late.Delay(), m.Late.Reported().Voters) }

func (m *Monitor) readsAreLate() bool { return m.readDelay() >= health.LateDelay }

// confirmationLife returns the time after which the next confirmation is overdue.
func (m *Monitor) confirmationLife() time.Duration {
	return watchPause + time.Second + confirmHops*m.readDelay()
}

// isConfirmed reports whether a recent read can stand in for a new one.
func (m *Monitor) isConfirmed(raft *kithtype.ConsensusStatus) bool {
	if !m.readsAreLate() || raft.Leader == "" || m.Raft.Leaving() || m.Ended() != nil {
		return false
	}
	last := m.confirmed.Load()
	return last != nil && time.Since(*last) < m.confirmationLife()
}

// keepConfirmed confirms at intervals that the node is ready, while reads are late, until ctx ends.
func (m *Monitor) keepConfirmed(ctx context.Context) {
	for wakeup.Sleep(ctx, watchPause) {
		if !m.readsAreLate() {
			continue
		}

		m.confirming.Store(new(time.Now()))
		// Raft.Ready would count as a call of the program, for which a stop waits.
		if r, err := m.Raft.Replica(ctx); err == nil && r.Ready(ctx) == nil {
			m.confirmed.Store(new(time.Now()))
		}
		m.confirming.Store(nil)
	}
}

// probeReadiness checks the conditions of the program, and returns how long a read has waited in
// vain, 0 if it has not.
func (m *Monitor) probeReadiness(ctx context.Context, raft *kithtype.ConsensusStatus) time.Duration {
	probing, cancel := context.WithTimeout(ctx, m.allowOwnDelay(readyLimit))
	defer cancel()

	var checking sync.WaitGroup
	checking.Go(func() { m.Conditions.Unmet(probing) })
	reads := raft.Leader != "" && raft.Problem == "" && !m.readsAreLate()
	stuck := reads && m.Raft.Barrier(probing) != nil && probing.Err() != nil
	checking.Wait()

	if stuck && ctx.Err() == nil && !m.readsAreLate() { // otherwise the read has not had enough time
		return readyLimit
	}
	if began := m.confirming.Load(); began != nil && raft.Leader != "" && time.Since(*began) > m.confirmationLife() {
		return time.Since(*began).Truncate(time.Second)
	}
	return 0
}
