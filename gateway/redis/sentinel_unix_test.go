//go:build unix

package redis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// pause makes a server silent until the test ends.
func (s *server) pause() {
	if err := s.process.Pause(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = s.process.Resume() })
}

// The URL names one Sentinel, which goes silent. The gateway has learnt of another one from it, and
// follows that one to a new master, whether the former one is silent too or still answers.
func TestSilentSentinel(t *testing.T) {
	long.Test(t)
	t.Parallel()

	for _, silentMaster := range []bool{true, false} {
		t.Run(fmt.Sprint("silent master ", silentMaster), func(t *testing.T) {
			t.Parallel()
			former, next := startRedis(t), startRedis(t)
			second := startSentinel(t, former.port)
			first := startSentinel(t, former.port, fmt.Sprintf("sentinel known-sentinel jobs 127.0.0.1 %d %s",
				second.port, second.Do(t.Context(), "SENTINEL", "MYID").Val()))

			g, _ := startGateway(t, startNode(t), Options{URL: "redis://" + first.addr() + "?master_name=jobs"})
			if got := former.call(clientNames, `{"func":"text"}`); got != helloReply {
				t.Fatal(got)
			}

			first.pause()
			if silentMaster {
				former.pause()
			}
			second.Do(t.Context(), "SENTINEL", "REMOVE", "jobs")
			if err := second.Do(t.Context(), "SENTINEL", "MONITOR", "jobs", "127.0.0.1", next.port, 1).Err(); err != nil {
				t.Fatal(err)
			}
			if got := next.call(clientNames, `{"func":"text"}`); got != helloReply {
				t.Error(got)
			}
			awaitProblem(t, g, "")

			// Without any Sentinel the gateway serves the last master, and reports that.
			second.pause()
			wait.Until(t, "the problem is reported", func() bool { return strings.Contains(g.Status().Problem, "a failover would not be followed") })
			if got := next.call(clientNames, `{"func":"text"}`); got != helloReply {
				t.Error(got)
			}
		})
	}
}
