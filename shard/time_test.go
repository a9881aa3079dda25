package shard_test

import (
	"testing"
	"time"
)

// A node that outlives the majority has counted time that the next leader has not, and steps back.
func TestShardsBearStepBackOfTime(t *testing.T) {
	const quiet = 2 * time.Minute
	withService(t, 3, 6, func(t *testing.T, s *service) {
		began := time.Now()
		s.runAll(echo)
		s.awaitBalanced(3)
		time.Sleep(quiet)

		survivor := s.Node("alpha")
		before := survivor.Status().Consensus.AgreedTime
		s.Partition([]string{"alpha"})
		s.Kill("bravo")
		s.Kill("charlie")
		s.Restart("bravo")
		if _, err := s.Restart("charlie").KV().Set(within(t, time.Minute), "restarted", nil); err != nil {
			t.Fatal(err)
		}
		s.Heal()
		s.Await("the time has stepped back", func() bool { return survivor.Status().Consensus.AgreedTime < before })

		s.run("bravo", echo)
		s.run("charlie", echo)
		s.awaitBalanced(3)
		time.Sleep(10 * time.Second)

		status, err := s.set("alpha").Status()
		if err != nil {
			t.Fatal(err)
		}
		for _, info := range status.Shards {
			if info.Age < 9*time.Second || info.Age > time.Since(began)-quiet {
				t.Errorf("shard %d has the age %v", info.Index, info.Age)
			}
		}
	})
}
