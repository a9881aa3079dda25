package faults_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

// journalModel records what the owners of shards append and see. The zero value is ready.
type journalModel struct {
	late sync.WaitGroup // of delayed writes

	mu      sync.Mutex // guards the fields below
	clock   int        // orders the beginnings and ends of calls
	appends []*ledgerAppend
	views   []ledgerView
}

// ledgerAppend is a call of Append. Its ID is its position in the model.
type ledgerAppend struct {
	shard        int
	token        uint64
	began, ended int // ended is 0 while it runs
	outcome      kith.Outcome
}

// ledgerView is a state that an owner has read.
type ledgerView struct {
	shard int
	token uint64
	began int // before it was read
	ended int // afterwards
	state sim.Ledger
}

func (m *journalModel) now() int {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.clock++
	return m.clock
}

// begin records a call of Append, and returns the function for its result.
func (m *journalModel) begin(owned *shard.Shard) (id int, end func(error)) {
	a := &ledgerAppend{shard: owned.Index(), token: owned.Token(), began: m.now(), outcome: kith.Unknown}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.appends = append(m.appends, a)

	return len(m.appends) - 1, func(err error) {
		ended := m.now()

		m.mu.Lock()
		defer m.mu.Unlock()
		a.ended, a.outcome = ended, kith.OutcomeOf(err)
	}
}

// see records the state of a journal.
func (m *journalModel) see(owned *shard.Shard, j *shard.Journal[sim.Ledger, int]) {
	view := ledgerView{shard: owned.Index(), token: owned.Token(), began: m.now()}
	j.Read(func(state *sim.Ledger) { view.state = slices.Clone(*state) })
	view.ended = m.now()

	m.mu.Lock()
	defer m.mu.Unlock()
	m.views = append(m.views, view)
}

// useJournal opens the journal of a shard and appends to it in the background, until ctx ends or
// stop is called, which does not wait for the outcome of a write.
func (s *shardService) useJournal(ctx context.Context, owned *shard.Shard) (stop func()) {
	j, err := shard.OpenJournal(ctx, unreliableShard{owned, s}, (*sim.Ledger).Add)
	if err != nil {
		if ctx.Err() == nil && (errors.Is(err, shard.ErrUnreadable) || errors.Is(err, shard.ErrInvalid)) {
			s.t.Error(err)
		}
		return func() {}
	}
	s.journal.see(owned, j)

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for s.faults.Err() == nil && wakeup.Sleep(ctx, s.randomTime(200*s.count)) {
				s.appendOnce(ctx, owned, j)
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

func (s *shardService) appendOnce(ctx context.Context, owned *shard.Shard, j *shard.Journal[sim.Ledger, int]) {
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, cancel := context.WithTimeout(ctx, s.randomTime(3000))
	defer cancel()

	delay := s.randomTime([]int{2, 200}[s.random(2)])
	reader.Go(func() { // meets the write in flight, unless that is quicker
		if wakeup.Sleep(ctx, delay) {
			s.journal.see(owned, j)
		}
	})

	id, end := s.journal.begin(owned)
	end(j.Append(ctx, id))
	s.journal.see(owned, j)
}

// unreliableShard gives a journal a store in which replies are lost, writes arrive late, and
// snapshots are frequent and take several transactions.
type unreliableShard struct {
	*shard.Shard
	service *shardService
}

func (u unreliableShard) JournalHost() journal.Host {
	host := u.Shard.JournalHost()
	host.Store, host.MinRecords = unreliableStore{host.Store, u.service}, 4
	return host
}

type unreliableStore struct {
	journal.Store
	service *shardService
}

func (unreliableStore) Limits(context.Context) (journal.Limits, error) {
	return journal.Limits{ValueBytes: 32, TxnOps: 5}, nil
}

func (u unreliableStore) Commit(ctx context.Context, t journal.Txn) (kv.TxnResult, error) {
	s := u.service
	if s.faults.Err() != nil || s.random(8) > 0 {
		return u.Store.Commit(ctx, t)
	}

	if s.random(2) == 0 {
		_, _ = u.Store.Commit(ctx, t)
	} else {
		delay := s.randomTime([]int{10, 10_000}[s.random(2)])
		s.journal.late.Go(func() {
			if wakeup.Sleep(s.faults, delay) {
				_, _ = u.Store.Commit(s.faults, t)
			}
		})
	}
	return kv.TxnResult{}, errors.New("no reply")
}

// checkJournals runs after all workers have stopped. It loads the journals once more, and compares
// them with the model.
func (s *shardService) checkJournals() {
	s.journal.late.Wait()

	final := make([]sim.Ledger, s.count)
	loaded := make(chan struct{}, s.count)
	ctx, stop := context.WithCancel(sim.WithTimeout(s.t, time.Minute))
	defer stop()

	var worker sync.WaitGroup
	worker.Go(func() {
		_ = s.c.Nodes()[0].Shards("random", s.count).Run(ctx, func(ctx context.Context, owned *shard.Shard) error {
			j, err := shard.OpenJournal(ctx, owned, (*sim.Ledger).Add)
			if err != nil {
				s.t.Error(err)
				stop()
				return nil
			}

			j.Read(func(state *sim.Ledger) { final[owned.Index()] = slices.Clone(*state) })
			loaded <- struct{}{}
			return nil
		})
	})
	for range s.count {
		select {
		case <-loaded:
		case <-ctx.Done():
			worker.Wait()
			s.t.Fatal("the journals were not loaded after the faults")
		}
	}
	stop()
	worker.Wait()

	s.t.Log(s.journal.summary())
	if err := s.journal.check(final); err != nil {
		s.t.Errorf("journals: %v", err)
	}
}

func (m *journalModel) summary() string {
	outcomes := make(map[kith.Outcome]int)
	for _, a := range m.appends {
		outcomes[a.outcome]++
	}
	return fmt.Sprintf("appends to journals: %v", outcomes)
}

// check compares the model with the final state of each shard.
func (m *journalModel) check(final []sim.Ledger) error {
	position := make(map[int]int)
	for index, state := range final {
		latestBegin := 0
		for i, id := range state {
			a := m.appends[id]
			if _, twice := position[id]; twice || a.shard != index || a.outcome == kith.NotDone {
				return fmt.Errorf("shard %d has event %d, %+v: %v", index, id, a, state)
			}

			// This holds for unknown outcomes, too.
			if latestBegin = max(latestBegin, a.began); a.ended < latestBegin {
				return fmt.Errorf("in shard %d, event %d follows one that began after its end: %v", index, id, state)
			}
			position[id] = i
		}
	}

	for id, a := range m.appends {
		if _, stored := position[id]; !stored && a.outcome == kith.Done {
			return fmt.Errorf("shard %d has lost event %d: %v", a.shard, id, final[a.shard])
		}
	}

	for _, v := range m.views {
		if all := final[v.shard]; len(v.state) > len(all) || !slices.Equal(v.state, all[:len(v.state)]) {
			return fmt.Errorf("the owner of shard %d with token %d has seen %v, but the end is %v", v.shard, v.token, v.state, all)
		}

		if n := len(v.state); n > 0 && m.appends[v.state[n-1]].began > v.ended {
			return fmt.Errorf("the owner of shard %d with token %d has seen an event before it began: %v", v.shard, v.token, v.state)
		}
		for _, earlier := range m.views {
			if earlier.shard == v.shard && earlier.token <= v.token && earlier.ended < v.began && len(earlier.state) > len(v.state) {
				return fmt.Errorf("the owner of shard %d with token %d has seen %v, after a read of %v", v.shard, v.token, v.state, earlier.state)
			}
		}

		// An owner sees its own events and those of former owners, as soon as they are acknowledged.
		for id, a := range m.appends {
			if a.shard == v.shard && a.token <= v.token && a.outcome == kith.Done && a.ended < v.began && position[id] >= len(v.state) {
				return fmt.Errorf("the owner of shard %d with token %d has not seen event %d: %v", v.shard, v.token, id, v.state)
			}
		}
	}
	return nil
}
