package shard_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/shard"
)

// The status of every node shows what is wrong with a set, also that of a node without a worker.
func TestStatusShowsProblemsOfShards(t *testing.T) {
	for want, c := range map[string]struct {
		fn     function
		option shard.Option
	}{
		`fail on alpha: the last error on alpha is "shard `: {failAtOnce, shard.Weight(1)},
		"alpha has been loading shards 0 and 1":             {hang, shard.LoadTimeout(time.Second)},
		"no worker has room for 1 shard":                    {echo, shard.MaxShards(1)},
		"the set starts with 2 workers and has 1":           {echo, shard.MinWorkers(2)},
	} {
		withService(t, 2, 2, func(t *testing.T, s *service) {
			stop := s.run("alpha", c.fn, c.option)
			time.Sleep(3 * time.Second)

			for _, n := range s.Nodes() {
				if problems := n.Status().Problems; !slices.ContainsFunc(problems, func(p string) bool { return strings.Contains(p, want) }) {
					t.Errorf("%s has the problems %q, want %s", n.Name(), problems, want)
				}
			}

			stop()
			s.run("bravo", echo)
			s.awaitBalanced(1)
			if problems := s.Node("alpha").Status().Problems; len(problems) > 0 {
				t.Errorf("afterwards the problems are %q", problems)
			}
		})
	}
}
