package shard_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// storeEvents writes the journal that an owner of 0.12.0 leaves in a crash.
func (s *service) storeEvents(records ...string) { s.storeEventsIn(firstJournal, records...) }

func (s *service) storeEventsIn(prefix string, records ...string) {
	s.commit(kv.OpSet(prefix+"head", []byte("format=1 generation=0000000000 bytes=0000000000 crc32c=00000000")))
	for n, record := range records {
		s.commit(kv.OpSet(fmt.Sprintf("%s0000000000/events/%010d", prefix, n), []byte(record)))
	}
}

// records counts the stored records.
func (s *service) records() int {
	keys, _ := s.journalKeys()
	return len(slices.DeleteFunc(keys, func(key string) bool { return !strings.Contains(key, "/events/") }))
}

// TestStoredEventsAreReplayedOnce: the owner crashes right after its first read.
func TestStoredEventsAreReplayedOnce(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		s.storeEvents("1\n#5\t0\tsecond\t2", "3\n \t \t \t \t \t \t \t \t") // the last line is a checksum

		var drawn []int
		first := s.hold("alpha")
		mustOpen(first, draw).Read(func(all *[]int) { drawn = slices.Clone(*all) })
		first.crash()

		m := mustOpen(s.hold("bravo"), draw)
		m.Read(func(all *[]int) {
			if len(drawn) != 3 || !slices.Equal(*all, drawn) {
				t.Fatalf("the first owner had %v, and the next has %v", drawn, *all)
			}
		})
		if got := mustDo(t, m, 2, shard.RequestID("second")); got != drawn[1] {
			t.Errorf("the stored request has the result %d, want %d", got, drawn[1])
		}
	})
}

func TestStoredEventsLoadWithoutRoomForTheirState(t *testing.T) {
	resize := func(text *string, n int) (former int) {
		former, *text = len(*text), strings.Repeat("x", n)
		return former
	}

	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents("5000")
		s.setJournalLimits(kith.Limits{StateBytes: 1024})

		m := mustOpen(s.hold("alpha"), resize)
		_, err := m.Do(t.Context(), 5001)
		wantNotDone(t, err, kv.ErrQuota, "")
		s.wantWarnings("cannot be compacted")

		if got := mustDo(t, m, 10); got != 5000 || s.records() != 0 {
			t.Errorf("the state had %d bytes, and %d records are left", got, s.records())
		}
		s.wantWarnings()
	})
}

func TestStoredEventsLoadIfTheirStateHasNoJSON(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents("4", "-1")
		m := mustOpen(s.hold("alpha"), func(roots *[]float64, n float64) int {
			if *roots = append(*roots, math.Sqrt(n)); n == 0 {
				*roots = slices.DeleteFunc(*roots, math.IsNaN)
			}
			return len(*roots)
		})

		_, err := m.Do(t.Context(), 9)
		wantNotDone(t, err, shard.ErrInvalid, "send an event that removes the value")
		s.wantWarnings("the snapshot of shard 0 has failed: state[1] cannot be encoded: json: unsupported value: NaN")

		if got := mustDo(t, m, 0); got != 2 {
			t.Errorf("the state has %d roots, want 2", got)
		}
		s.wantWarnings()
	})
}

func TestReshardReplaysStoredEvents(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents(`{"Key":"a"}`, `{"Key":"a"}`)
		s.reshardWith(3, (*tally).split)
		s.run("alpha", serveTally())
		wantHit(t, s.set("alpha"), "a", 3)
	})
}

// The first patch marks the journal with format 2, which releases that store events refuse.
func TestFirstPatchChangesFormat(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents(`"a"`)
		held := s.hold("alpha")
		j := held.open()
		wantNotes(t, j, "a")

		wantFormat := func(format string) {
			t.Helper()
			if head, err := s.Node("alpha").KV().Get(t.Context(), firstJournal+"head"); !strings.HasPrefix(string(head.Value), format) {
				t.Errorf("the head is %q, want %s; error %v", head.Value, format, err)
			}
		}
		wantFormat("format=1")

		appendNotes(t, j, "b")
		wantFormat("format=2")
		if held.crash(); s.records() != 1 {
			t.Errorf("%d records, want 1", s.records())
		}
		wantNotes(t, s.hold("alpha").open(), "a", "b")
	})
}
