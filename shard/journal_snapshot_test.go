package shard_test

import (
	"fmt"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

// lossy is a state that JSON does not restore exactly.
type lossy struct {
	Holds       map[string]int `json:",omitempty"` // empty becomes nil
	Left, Right *int           // one value becomes two
	Hidden      int            `json:"-"`
	Sum         int
}

func (l *lossy) apply(event string) {
	switch event {
	case "create":
		shared := new(int)
		*l = lossy{Holds: map[string]int{}, Left: shared, Right: shared, Hidden: 1}
	case "hold":
		l.Holds["a"]++
	case "add":
		*l.Left++
		l.Sum += l.Hidden
	}
}

// TestOwnersAgreeAfterASnapshot: the owner that writes a snapshot continues with the state that the
// next one loads. Otherwise it acknowledges events that have another result there, or panic.
func TestOwnersAgreeAfterASnapshot(t *testing.T) {
	describe := func(j *shard.Journal[lossy, string]) (text string) {
		j.Read(func(l *lossy) { text = fmt.Sprint(l.Holds, *l.Left, *l.Right, l.Sum) })
		return text
	}

	for _, reason := range []string{"due", "quota"} {
		t.Run(reason, func(t *testing.T) {
			withService(t, 1, 1, func(t *testing.T, s *service) {
				first := s.hold("alpha")
				j, err := shard.OpenJournal(t.Context(), first, (*lossy).apply)
				repeat := func(event string, times int) {
					for i := 0; i < times && err == nil; i++ {
						err = j.Append(t.Context(), event)
					}
					if err != nil {
						t.Fatal(err)
					}
				}

				if reason == "due" {
					repeat("create", 64)
				} else {
					repeat("create", 10)
					s.setJournalLimits(kith.Limits{StateBytes: 1024})
					repeat("create", 1)
					s.setJournalLimits(kith.Limits{StateBytes: 1 << 20})
				}
				repeat("add", 1)
				held := j.Append(t.Context(), "hold")
				first.crash()

				next, err := shard.OpenJournal(t.Context(), s.hold("alpha"), (*lossy).apply)
				if err != nil {
					t.Fatal(err)
				}
				wantNotDone(t, held, shard.ErrInvalid, "nil map")
				if got, want := describe(next), describe(j); got != want {
					t.Errorf("the next owner has %s, the first %s", got, want)
				}
			})
		})
	}
}
