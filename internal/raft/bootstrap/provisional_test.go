package bootstrap

import "testing"

func TestYieldsTo(t *testing.T) {
	member := func(cluster string, formed int64, provisional bool) report {
		return report{Record: &Record{ClusterID: cluster}, Formed: formed, Provisional: provisional}
	}
	restored, original := member("m", 20, true), member("o", 10, false)
	leaderless, inMemory := original, original
	leaderless.View, inMemory.Volatile = &View{Leaderless: true}, true

	for name, tt := range map[string]struct {
		other  report
		yields bool
	}{
		"the original":                    {original, true},
		"the original, by a wrong clock":  {member("o", 30, false), true},
		"an earlier restore":              {member("z", 19, true), true},
		"a restore of the same moment":    {member("a", 20, true), true},
		"a later restore":                 {member("a", 21, true), false},
		"the original, without a leader":  {leaderless, false},
		"a cluster in memory":             {inMemory, false},
		"its own cluster":                 {member("m", 20, false), false},
		"an empty node, or a silent peer": {report{}, false},
	} {
		if got := restored.yieldsTo(tt.other); got != tt.yields {
			t.Errorf("%s: got %t", name, got)
		}
		if tt.other.yieldsTo(restored) && (tt.yields || !tt.other.Provisional) {
			t.Errorf("%s yields to the restored cluster", name)
		}
	}
}
