package shard

import "testing"

// Two such workers would otherwise outvote the two sound ones in a cluster of four.
func TestWorkerThatReachesNoneAccusesNone(t *testing.T) {
	var p prober
	for range probesToKeep {
		p.record([]string{"b", "c", "d"}, map[string]bool{"b": false, "c": false, "d": false}, func(string) bool { return false })
	}
	if unreached, isolated := p.report(); unreached != nil || !isolated {
		t.Errorf("it reports %v; isolated: %v", unreached, isolated)
	}
}
