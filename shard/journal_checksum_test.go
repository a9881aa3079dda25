package shard_test

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

// leaveEvents applies the events 1 to n on an owner that then crashes.
func leaveEvents[State, Result any](s *service, n int, apply func(*State, int) Result) {
	s.t.Helper()

	owner := s.hold("alpha")
	m, err := shard.OpenMachine(s.t.Context(), owner, apply)
	for i := 1; i <= n && err == nil; i++ {
		_, err = m.Do(s.t.Context(), i)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	owner.crash()
}

// addUpTo returns a function that adds the events up to limit.
func addUpTo(limit int) func(*int, int) int {
	return func(sum *int, n int) int {
		if n <= limit {
			*sum += n
		}
		return *sum
	}
}

func TestReplayChecksItsResults(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		leaveEvents(s, 70, addUpTo(100)) // six of them follow the snapshot
		stored := s.export().Version

		stop := s.run("alpha", serveMachine(addUpTo(66)))
		time.Sleep(time.Minute)
		s.wantWarnings("shard 0: a replay differs from what was acknowledged for event 3; either the program has changed")
		if stop(); s.export().Version != stored {
			t.Error("the former program cannot come back to its journal")
		}

		s.run("alpha", serveMachine(addUpTo(66)))
		if got := s.send(1); got != 66*67/2+1 {
			t.Errorf("the sum is %d", got)
		}
	})
}

func TestReshardChecksItsReplay(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		leaveEvents(s, 5, addUpTo(100))

		split := func(from *int, to func(string) *int) { *to("") = *from }
		if err := shard.Reshard(t.Context(), s.Node("alpha").Shards(setName, 2), addUpTo(1), split); err != nil {
			t.Fatal(err)
		}
		s.wantWarnings("shard 0 of 1, in a reshard: a replay differs", "former copy")
	})
}

func TestSoundReplaysAreNotReported(t *testing.T) {
	collect := func(all *intSet, n int) intSet { // whose JSON has any order
		if (*all)[n] = true; n < 0 {
			panic("negative")
		}
		return *all
	}

	withService(t, 1, 1, func(t *testing.T, s *service) {
		leaveEvents(s, 20, collect)

		// An owner without results writes no checksum, and compares none.
		plain := s.hold("alpha")
		j, err := shard.OpenJournal(t.Context(), plain, func(all *intSet, n int) { collect(all, n) })
		for n := 21; n <= 22 && err == nil; n++ {
			err = j.Append(t.Context(), n)
		}
		if err != nil {
			t.Fatal(err)
		}
		plain.crash()

		// An event is taken back, and leaves a record with nothing but a checksum.
		owner := s.hold("alpha")
		m, err := shard.OpenMachine(t.Context(), owner, collect)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range []int{23, -1, 24, 25} {
			if _, err := m.Do(t.Context(), n); (err != nil) != (n < 0) {
				t.Errorf("event %d: %v", n, err)
			}
		}
		owner.crash()

		s.run("alpha", serveMachine(collect))
		time.Sleep(time.Minute)
		s.wantWarnings()
	})
}

func TestEventThatFitsOnlyWithoutAChecksum(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.setJournalLimits(kith.Limits{ValueBytes: 1024})
		m, err := shard.OpenMachine(t.Context(), s.hold("alpha"), func(_ *int, text string) int { return len(text) })
		for i := 0; i < 3 && err == nil; i++ {
			_, err = m.Do(t.Context(), strings.Repeat("x", 1024-len(`""`)))
		}
		if err != nil {
			t.Error(err)
		}
	})
}
