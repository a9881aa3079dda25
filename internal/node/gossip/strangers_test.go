package gossip

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/node/raftnode"
)

// moment is what the log and gossip have from a second on. An observer is one letter.
type moment struct {
	second            int
	registered, known string
}

// dialed returns the observers that a node dials within two minutes, in order.
func dialed(moments ...moment) (names string, s strangers) {
	var current moment
	for second := range 120 {
		if i := slices.IndexFunc(moments, func(m moment) bool { return m.second == second }); i >= 0 {
			current = moments[i]
		}

		var observers []raftnode.Observer
		for _, name := range current.registered {
			observers = append(observers, raftnode.Observer{Name: string(name)})
		}

		now := time.Unix(int64(second), 0)
		s.update(now, observers, func(o raftnode.Observer) bool { return strings.Contains(current.known, o.Name) })
		if o, ok := s.take(now); ok {
			names += o.Name
		}
	}
	return names, s
}

func TestStrangers(t *testing.T) {
	for name, test := range map[string]struct {
		moments []moment
		want    string
	}{
		"all are known":               {[]moment{{0, "ab", "ab"}}, ""},
		"gossip is in time":           {[]moment{{0, "ab", "a"}, {3, "ab", "ab"}}, ""},
		"one is missing for ever":     {[]moment{{0, "ab", "a"}}, "b"},
		"it is dialed once":           {[]moment{{0, "a", ""}, {30, "ab", "b"}, {60, "abc", "bc"}}, "a"},
		"a known one dies":            {[]moment{{0, "ab", "ab"}, {10, "ab", "a"}, {20, "abc", "ac"}}, ""},
		"it leaves before it is due":  {[]moment{{0, "a", ""}, {2, "", ""}}, ""},
		"it registers again":          {[]moment{{0, "a", "a"}, {10, "", ""}, {20, "a", ""}}, "a"},
		"each has its own time":       {[]moment{{0, "a", ""}, {3, "ab", ""}, {6, "ab", "b"}}, "a"},
		"an exchange brings the rest": {[]moment{{0, "a", ""}, {1, "abc", ""}, {5, "abc", "abc"}}, "a"},
	} {
		if got, _ := dialed(test.moments...); got != test.want {
			t.Errorf("%s: it dials %q, want %q", name, got, test.want)
		}
	}
}

func TestStrangersThatNeverAnswer(t *testing.T) {
	const dead = "abcdefghijklmnopqrstuvwxyz"
	names, s := dialed(moment{0, dead, ""}, moment{2, dead + "N", ""})

	if strings.Index(names, "N") != 2 {
		t.Errorf("it dials %q: the new observer waits for the dead ones", names)
	}
	if limit := int((meetUntil - meetAfter) / time.Second); len(names) > limit || len(s.waiting) > 0 {
		t.Errorf("it dials %q, want at most %d; %d still wait", names, limit, len(s.waiting))
	}
}
