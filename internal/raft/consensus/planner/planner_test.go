package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// TestController runs the script in testdata/controller.txt. Its input is a peers list, the leader,
// and the members: for each its Raft ID, name, PID, role, and whether it is behind, stuck,
// long-stuck, starting, silent, gone or stopping. The output is the next configuration change, or
// what the leader waits for.
func TestController(t *testing.T) {
	datadriven.RunTest(t, "testdata/controller.txt", func(t *testing.T, d *datadriven.TestData) string {
		p := Cluster{ReplaceAfter: 10 * time.Minute}
		for line := range strings.Lines(d.Input) {
			words := strings.Fields(line)
			switch words[0] {
			case "peers":
				for _, w := range words[1:] {
					var peer statepb.Peer
					name, pid, _ := strings.Cut(w, "/")
					if _, err := fmt.Sscan(pid, &peer.Pid); err != nil {
						t.Fatal(err)
					}
					peer.Name = name
					p.Peers = append(p.Peers, &peer)
				}
			case "leader":
				if _, err := fmt.Sscan(words[1], &p.Self); err != nil {
					t.Fatal(err)
				}
			default:
				p.Members = append(p.Members, parseCandidate(t, words))
			}
		}
		return describePlan(Next(p))
	})
}

// A minority of the voters return with empty state directories, beside peers that have never started.
// In whichever order the successors catch up, all predecessors leave, and as many vote as before.
func TestPredecessorsLeave(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, false)
		settle(t, &c, nil)
		for i := range rapid.IntRange(0, 2).Draw(t, "never started") {
			c.Peers = append(c.Peers, &statepb.Peer{Name: fmt.Sprint("new", i), Pid: uint32(100 + i)})
		}

		was := voters(c)
		followers := filter(was, func(m Member) bool { return m.ID != c.Self })
		replaced := rapid.Permutation(followers).Draw(t, "order")[:len(was)/2]
		member := func(id uint64) *Member {
			return &c.Members[slices.IndexFunc(c.Members, func(m Member) bool { return m.ID == id })]
		}
		const renumbered = 100 // from the ID of a predecessor to that of its successor
		for _, m := range replaced {
			member(m.ID).Verdict = rapid.SampledFrom([]verdict.Verdict{verdict.Silent, verdict.Works}).Draw(t, "last verdict")
			m.ID, m.Role, m.Verdict = m.ID+renumbered, Learner, verdict.Lags
			c.Members = append(c.Members, m)
		}

		// Meanwhile, the zones of the working nodes decide whether three or five vote (S6).
		staysOdd := func(_, after Cluster, _ Plan) {
			if now := voters(after); len(now)%2 == 0 {
				t.Fatalf("the voters %+v become %+v", was, now)
			}
		}
		for _, m := range replaced {
			settle(t, &c, staysOdd)
			member(m.ID + renumbered).Verdict = verdict.Works
		}
		settle(t, &c, staysOdd)

		if now := voters(c); len(now) != len(was) {
			t.Fatalf("the voters %+v end as %+v", was, now)
		}
		for _, m := range replaced {
			if slices.ContainsFunc(c.Members, func(o Member) bool { return o.ID == m.ID }) {
				t.Fatalf("member %d remains: %+v", m.ID, c.Members)
			}
		}
	})
}

func parseCandidate(t *testing.T, words []string) Member {
	m := Member{Verdict: verdict.Works}
	if _, err := fmt.Sscan(strings.Join(words[:3], " "), &m.ID, &m.Name, &m.PID); err != nil {
		t.Fatal(err)
	}
	m.Role = Role(slices.Index([]string{"admitted", "learner", "voter"}, words[3]))
	for _, w := range words[4:] {
		switch w {
		case "behind":
			m.Verdict = verdict.Lags
		case "silent":
			m.Verdict, m.Failing = verdict.Silent, time.Minute
		case "starting":
			m.Verdict, m.Failing = verdict.Silent, time.Second
		case "stuck":
			m.Verdict, m.Failing = verdict.Stuck, time.Minute
		case "long-stuck":
			m.Verdict, m.Failing = verdict.Stuck, time.Hour
		case "unsteady":
			m.Unsteady = true
		case "stopping":
			m.Stopping = true
		case "gone":
			m.Verdict, m.Failing = verdict.Silent, time.Hour
		default:
			t.Fatalf("unknown word %q", w)
		}
	}
	return m
}

func describePlan(p Plan) string {
	var out strings.Builder
	if c := p.Change; c != nil {
		fmt.Fprintf(&out, "voters %v learners %v removed %v\n", c.Voters, c.Learners, c.Removed)
	}
	if p.HandOver {
		out.WriteString("hand over leadership\n")
	}
	for _, reason := range p.Reasons {
		fmt.Fprintln(&out, reason)
	}
	if out.Len() == 0 {
		return "nothing to do\n"
	}
	return out.String()
}
