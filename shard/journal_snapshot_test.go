package shard_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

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

// TestIdleSnapshotsArePaidFor: events of a few bytes do not rewrite a large state, or store large results.
func TestIdleSnapshotsArePaidFor(t *testing.T) {
	type page struct {
		Text           string
		Fill, Download int
	}
	apply := func(text *string, p page) string {
		*text += p.Text + strings.Repeat("x", p.Fill)
		return strings.Repeat("x", p.Download)
	}

	for name, c := range map[string]struct {
		events []page
		saved  bool
	}{
		"a small state":                    {[]page{{Fill: 2000}, {}}, true},
		"a large event":                    {[]page{{Text: strings.Repeat("x", 50_000)}}, true},
		"a small event after a large one":  {[]page{{Text: strings.Repeat("x", 50_000)}, {}}, false},
		"a small event that grows a state": {[]page{{Fill: 50_000}}, false},
		"a large result":                   {[]page{{Download: 50_000}}, false},
	} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			stop := s.run("alpha", serveMachine(apply))
			for _, event := range c.events {
				if _, err := shard.Do[string](t.Context(), s.set("alpha"), "", event); err != nil {
					t.Fatal(err)
				}
				time.Sleep(30 * time.Second)
			}

			if saved := len(s.export().Events) == 0; saved != c.saved {
				t.Errorf("%s: saved %v", name, saved)
			}
			if stop(); len(s.export().Events) > 0 {
				t.Errorf("%s: the drain has left events", name)
			}
			s.wantWarnings()
		})
	}
}

// TestDrainKeepsAnEmptyMap: the drain saves the state, and the next owner can still write to the map.
func TestDrainKeepsAnEmptyMap(t *testing.T) {
	type room struct {
		Guests map[int]bool `json:",omitempty"`
	}
	own := serveMachine(func(rooms *map[string]room, n int) int {
		if len(*rooms) == 0 {
			(*rooms)["a"] = room{map[int]bool{}}
		} else {
			(*rooms)["a"].Guests[n] = true
		}
		return len((*rooms)["a"].Guests)
	})

	withService(t, 1, 1, func(t *testing.T, s *service) {
		stop := s.run("alpha", own)
		s.send(1)
		if stop(); len(s.export().Events) > 0 {
			t.Error("the drain has left events")
		}

		s.run("alpha", own)
		if got := s.send(1); got != 1 {
			t.Errorf("%d guests", got)
		}
		s.wantWarnings()
	})
}

func TestSharedPointerIsANoticeOnceItIsSplit(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.run("alpha", serveMachine(func(pair *[2]*int, n int) int { pair[0], pair[1] = &n, &n; return n }))
		s.send(20)
		time.Sleep(time.Minute)
		s.wantWarnings()

		s.send(50)
		s.wantWarnings("state[1] is a shared pointer")
		if warnings := s.Node("alpha").Checkup(t.Context()).Warnings; strings.Contains(fmt.Sprint(warnings), "journal") {
			t.Errorf("got the warnings %q", warnings)
		}
	})
}
