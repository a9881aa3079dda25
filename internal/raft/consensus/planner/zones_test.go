package planner

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// parseZones returns a cluster of members such as "A1 b1:silent x1". The letter is the zone, or
// none for x; a capital one votes. The first member leads, and PIDs follow the order.
func parseZones(t *testing.T, members string) Cluster {
	c := Cluster{Self: 1, ReplaceAfter: 10 * time.Minute}
	for i, word := range strings.Fields(members) {
		name, state, _ := strings.Cut(word, ":")
		m := Member{ID: uint64(i + 1), PID: uint32(i + 1), Name: strings.ToLower(name), Role: Learner, Verdict: verdict.Works}
		if m.Zone = strings.Trim(m.Name[:1], "x"); m.Name != name {
			m.Role = Voter
		}

		switch state {
		case "":
		case "behind":
			m.Verdict = verdict.Lags
		case "stuck":
			m.Verdict = verdict.Stuck
		case "new":
			m.Probation = time.Second
		case "flapping":
			m.Probation = time.Minute
		case "unsteady":
			m.Probation, m.Unsteady = time.Minute, true
		case "stopping":
			m.Stopping = true
		case "unknown":
			m.Zone, m.ZoneUnknown = "", true
		case "new,unknown":
			m.Probation, m.Zone, m.ZoneUnknown = time.Second, "", true
		case "restarting":
			m.Verdict, m.Failing = verdict.Silent, time.Second
		case "silent":
			m.Verdict, m.Failing = verdict.Silent, time.Minute
		case "gone":
			m.Verdict, m.Failing = verdict.Silent, time.Hour
		case "silent,unknown":
			m.Verdict, m.Failing, m.Zone, m.ZoneUnknown = verdict.Silent, time.Minute, "", true
		case "gone,unknown":
			m.Verdict, m.Failing, m.Zone, m.ZoneUnknown = verdict.Silent, time.Hour, "", true
		default:
			t.Fatalf("unknown state %q", state)
		}

		c.Members = append(c.Members, m)
		c.Peers = append(c.Peers, &statepb.Peer{Name: m.Name, Pid: m.PID})
	}
	return c
}

// step applies the next plan to c. It returns false if there is nothing to do.
func step(c *Cluster) (Plan, bool) {
	p := Next(*c)
	if p.HandOver && len(p.Successors) > 0 {
		c.Self = p.Successors[0]
		return p, true
	}
	if p.Change == nil {
		return p, false
	}

	c.Members = slices.Clone(c.Members)
	c.apply(p.Change)
	return p, true
}

func voters(c Cluster) []Member {
	return filter(c.Members, func(m Member) bool { return m.Role == Voter })
}

func TestZones(t *testing.T) {
	for _, tt := range []struct{ name, members, want string }{
		{"first start of a list by zone", "A1 A2 A3 B1 B2 c1 c2", "+c1 -a3"},
		{"all voters in one zone", "A1 A2 A3 A4 A5 b1 b2 c1", "+b1 -a5, +c1 -a4, +b2 -a3"},
		{"growth from one", "A1 a2 a3 b1 c1", "+b1 +c1"},
		{"growth from three", "A1 B1 C1 a2 a3 b2", "+a2 +b2"},
		{"safe voters stay", "A1 A2 B1 B2 C1 d1 e1 c2", ""},
		{"the leader keeps its vote", "A1 A2 B1 c1", "+c1 -a2"},

		{"a vote goes to the zone with fewest", "A1 B1:stopping C1 A2 B2 a3 c2", "+c2 -b1"},
		{"a vote goes anywhere rather than nowhere", "A1 B2:stopping C1 A2 C2 a3", "+a3 -b2"},
		{"return after a drain", "A1 A2 A3 C1 C2 b1 b2", "+b1 -a3"},
		{"a zone is down", "A1 A2 B1:silent B2:silent C1 a3 c2", ""},
		{"a zone is down for good", "A1 A2 B1:gone B2:gone C1 a3 c2", "+c2 +a3 -b1 -b2"},
		{"the zone of a silent voter is not known", "A1 A2 B1:silent,unknown B2 C1 a3 c2", ""},
		{"the zone of a dead voter is not known", "A1 A2 B1:gone,unknown B2 C1 a3 c2", "+c2 -b1"},

		{"probation", "A1 A2 A3 C1 C2 b1:new", "zone a keeps its majority of the votes until b1 has worked for another 1s"},
		{"probation of the third zone", "A1 A2 A3 A4 A5 b1 c1:flapping",
			"zone a keeps its majority of the votes until c1 has worked for another 1m0s"},
		{"probation beside a sole voter", "A1 b1 c1:unsteady", "only one node votes, at least until c1 has worked for another 1m0s"},
		{"the same without zones", "X1 x2:unsteady x3", "only one node votes, at least until x2 has worked for another 1m0s"},
		{"the probation of a second peer delays nothing", "A1 b1:unsteady", ""},
		{"nor does that of a fourth", "A1 b1:unsteady b2 c1", "+b2 +c1"},
		{"a steady node goes first", "A1 A2 A3 C1 C2 b1:flapping b2", "+b2 -a3"},
		{"a steady node takes a free vote", "A1 A2 B1:stopping C1 C2 b2:flapping b3", "+b3 -b1"},
		{"behind", "A1 A2 A3 C1 C2 b1:behind", ""},
		{"stuck", "A1 A2 A3 C1 C2 b1:stuck", ""},
		{"stuck, and a vote is free", "A1 A2 B1:stopping C1 C2 b2:stuck a3", "+a3 -b1"},
		{"the zone of a learner is not known", "A1 A2 A3 C1 C2 b1:unknown", ""},
		{"a voter that does not work is displaced first", "A1 A2:stuck A3 C1 C2 b1", "+b1 -a2"},
		{"a bare majority", "A1 A2 A3 C1:silent C2:silent b1", "zone a keeps its majority of the votes until more voters work"},

		{"two zones", "A1 A2 A3 A4 B1 b2 b3", ""},
		{"more zones than votes", "A1 a2 b1 c1 d1 e1 f1 g1", "+b1 +c1 +d1 +e1"},
		{"uneven zones", "A1 A2 A3 B1 C1", "-a3 -a2"},
		{"uneven zones without votes", "A1 A2 A3 A4 A5 b1 c1", "+b1 -a5, +c1 -a4, -a3 -a2"},
		{"uneven zones keep five until the others are steady", "A1 A2 A3 B1:new C1", ""},
		{"uneven zones during a restart", "A1 B1:restarting C1 a2 a3 a4", ""},
		{"uneven zones without one of them", "A1 B1:silent C1 a2 a3 a4", "+a2 +a3"},

		{"nodes without a zone are zones of their own", "A1 A2 A3 X1 X2 x3", "+x3 -a3"},
		{"a node with a zone goes first", "A1 A2 A3 B1 C1 x1 b2", "+b2 -a3"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := parseZones(t, tt.members)
			var steps []string
			for more := true; more && len(steps) < 10; {
				var p Plan
				if p, more = step(&c); p.Change != nil {
					var words []string
					for _, id := range p.Change.Voters {
						words = append(words, "+"+c.Members[id-1].Name)
					}
					for _, id := range p.Change.Learners {
						words = append(words, "-"+c.Members[id-1].Name)
					}
					steps = append(steps, strings.Join(words, " "))
				}
				steps = append(steps, p.Reasons...)
			}

			if got := strings.Join(steps, ", "); got != tt.want {
				t.Errorf("%s: got %q, want %q", tt.members, got, tt.want)
			}
		})
	}
}

// A node is ready when it has the vote that its zone needs, unless that takes long.
func TestSettledWithZones(t *testing.T) {
	for state, want := range map[string]bool{"new": false, "behind": false, "flapping": true, "stuck": true} {
		if got := IsSettled(parseZones(t, "A1 A2 A3 C1 C2 b1:"+state), 6); got != want {
			t.Errorf("%s: settled is %v", state, got)
		}
	}
}

// A node can ask before gossip has told the leader its zone. It waits if the zone can matter, but
// not beyond its probation: gossip may be broken.
func TestSettledBeforeTheZoneIsKnown(t *testing.T) {
	for members, want := range map[string]bool{
		"A1 A2 A3 C1 C2 b1:new,unknown":                false,
		"A1 A2 A3 C1 C2 b1:new,unknown b2:new":         false,
		"A1 A2 A3 A4 A5 b1:new,unknown c1:new,unknown": false,
		"A1 A2 A3 A4 A5 b1 c1:new,unknown":             false,
		"A1 B1 C1 a2 a3 b2:new,unknown":                false,
		"A1 A2 B1 B2 C1 c2:new,unknown":                true,
		"A1 A2 A3 A4 A5 b1:new,unknown":                true,
		"X1 X2 X3 X4 X5 x6:new,unknown":                true,
		"A1 A2 A3 B1 B2 a4:unknown":                    true,
	} {
		if got := IsSettled(parseZones(t, members), 6); got != want {
			t.Errorf("%s: settled is %v", members, got)
		}
	}
}

// Neither node alone would take the majority of the votes from zone a.
func TestSettledWhenTwoZonesReturn(t *testing.T) {
	for _, id := range []uint64{6, 7} {
		if IsSettled(parseZones(t, "A1 A2 A3 A4 A5 b1:new c1:new"), id) {
			t.Errorf("member %d is settled without a vote", id)
		}
	}
}

// drawCluster returns listed members, of which an odd number votes. With faults they are in any state.
func drawCluster(t *rapid.T, faults bool) Cluster {
	zones := rapid.SampledFrom([]string{"ab", "abc", "abc", "aaaabc", "aaab-", "aabc-", "abcdefg"}).Draw(t, "zones")
	size := rapid.IntRange(1, 10).Draw(t, "size")
	votes := min(largestOdd(size), rapid.SampledFrom([]int{5, 5, 3, 1}).Draw(t, "voters"))
	c := Cluster{Self: 1, ReplaceAfter: rapid.SampledFrom([]time.Duration{10 * time.Minute, 0}).Draw(t, "ReplaceAfter")}

	pids := make([]uint32, size)
	for i := range pids {
		pids[i] = uint32(i + 1)
	}
	for i, pid := range rapid.Permutation(pids).Draw(t, "PIDs") {
		m := Member{ID: uint64(i + 1), PID: pid, Name: fmt.Sprint("n", i+1), Role: Learner, Verdict: verdict.Works}
		m.Zone = strings.Trim(rapid.SampledFrom(strings.Split(zones, "")).Draw(t, "zone"), "-")
		if i < votes {
			m.Role = Voter
		}
		if faults && m.ID != c.Self {
			drawFault(t, &m)
		}

		c.Members = append(c.Members, m)
		c.Peers = append(c.Peers, &statepb.Peer{Name: m.Name, Pid: m.PID})
	}
	return c
}

func drawFault(t *rapid.T, m *Member) {
	switch rapid.IntRange(0, 13).Draw(t, "fault") {
	case 7:
		m.Verdict = verdict.Lags
	case 8:
		m.Failing = rapid.SampledFrom([]time.Duration{time.Second, time.Hour}).Draw(t, "stuck")
		m.Verdict = verdict.Stuck
	case 9:
		m.Stopping = true
	case 10:
		m.Probation = rapid.SampledFrom([]time.Duration{time.Second, time.Minute}).Draw(t, "probation")
	case 11:
		m.Zone, m.ZoneUnknown = "", true
	case 12, 13:
		m.Verdict = verdict.Silent
		m.Failing = rapid.SampledFrom([]time.Duration{time.Second, time.Minute, time.Hour}).Draw(t, "silence")
	}
}

// survives reports whether the loss of any one zone, or of one node, leaves a majority of the voters.
func survives(voters []Member) bool {
	return !slices.ContainsFunc(voters, func(lost Member) bool {
		left := count(voters, func(m Member) bool { return m.ID != lost.ID && (m.Zone == "" || m.Zone != lost.Zone) })
		return 2*left <= len(voters)
	})
}

// couldSurvive tries every way to add n of the members to the chosen ones.
func couldSurvive(chosen, members []Member, n int) bool {
	if n == 0 {
		return survives(chosen)
	}
	for i, m := range members {
		if couldSurvive(append(slices.Clip(chosen), m), members[i+1:], n-1) {
			return true
		}
	}
	return false
}

// settle applies plans until there is none, and passes each change to check.
func settle(t *rapid.T, c *Cluster, check func(before, after Cluster, p Plan)) {
	const mostSteps = 6
	for range mostSteps {
		before := *c
		p, more := step(c)
		if !more {
			return
		}
		if check != nil {
			check(before, *c, p)
		}
	}
	t.Fatalf("the voters still change after %d steps: %+v", mostSteps, c.Members)
}

// withoutZones returns c with no zone for any member.
func withoutZones(c Cluster) Cluster {
	c.Members = slices.Clone(c.Members)
	for i := range c.Members {
		m := &c.Members[i]
		m.Zone, m.ZoneUnknown, m.Probation = "", false, 0
	}
	return c
}

// Whatever the state of the members, the changes end, and none endangers the cluster.
func TestChangesAreSafe(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, true)
		settle(t, &c, func(before, after Cluster, p Plan) {
			if p.HandOver {
				t.Fatal("the leader is to lose its vote")
			}

			was, now := voters(before), voters(after)
			live := func(m Member) bool { return m.advances() && !m.Stopping }
			active := func(m Member) bool { return m.advances() }
			if len(now)%2 == 0 || len(now) > maxVoters || len(now) < min(len(was), minVoters) {
				t.Fatalf("%d voters become %d", len(was), len(now))
			}
			if 2*count(was, active) <= len(was) || 2*count(now, active) <= len(now) {
				t.Fatal("a change without a majority that answers")
			}
			if len(now) >= len(was) && count(now, live) < count(was, live) {
				t.Fatal("fewer voters run")
			}

			for _, id := range p.Change.Voters {
				if m := before.Members[id-1]; !m.works() || m.Stopping {
					t.Fatalf("%+v gets a vote", m)
				}
			}
			checkDisplacement(t, before, after, p)
		})
	})
}

// checkDisplacement checks a change that takes the vote of a member that runs.
func checkDisplacement(t *rapid.T, before, after Cluster, p Plan) {
	was, now := voters(before), voters(after)
	displaced := filter(was, func(m Member) bool { return m.advances() && !m.Stopping && slices.Contains(p.Change.Learners, m.ID) })

	switch {
	case len(displaced) == 0:
	case len(now) < len(was):
		failed := slices.ContainsFunc(was, func(m Member) bool { return !m.advances() || m.Stopping })
		if !failed && (survives(was) || !survives(now) || count(now, Member.works) < len(now)) {
			t.Fatal("five voters become three without need, or without gain")
		}
	case survives(was):
		t.Fatal("a voter is displaced although the voters are safe")
	case len(p.Change.Voters) != 1 || len(p.Change.Learners) != 1:
		t.Fatalf("several voters are displaced at once: %+v", p.Change)
	case before.Members[p.Change.Voters[0]-1].Probation > 0:
		t.Fatal("a member on probation displaces a voter")
	}
}

// The voters become safe whenever the nodes that run allow it, and are as many as that permits.
func TestVotersBecomeSafe(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, false)
		c.ReplaceAfter = 10 * time.Minute
		spare := len(voters(c)) / 2
		for i := range c.Members[1:] {
			if m := &c.Members[i+1]; rapid.IntRange(0, 4).Draw(t, "gone") == 4 && (m.Role != Voter || spare > 0) {
				m.Verdict, m.Failing = verdict.Silent, time.Hour
				spare -= count(c.Members[i+1:i+2], func(m Member) bool { return m.Role == Voter })
			}
		}
		settle(t, &c, nil)

		running := filter(c.Members, Member.works)
		for _, n := range []int{maxVoters, minVoters} {
			if couldSurvive(nil, running, n) {
				if now := voters(c); len(now) != n || !survives(now) || count(now, Member.works) != n {
					t.Fatalf("%d safe voters are possible, and the voters are %+v", n, now)
				}
				return
			}
		}
	})
}

// Without zones, with a zone for each node, and with all in one, the plan is the same.
func TestZonesThatChangeNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, true)
		plain := withoutZones(c)
		want := Next(plain)

		for i := range c.Members {
			m := &c.Members[i]
			m.Zone = ""
		}
		if got := Next(c); !reflect.DeepEqual(got, want) {
			t.Fatalf("probations have changed the plan from %+v to %+v", want.Change, got.Change)
		}

		// Zones also make a voter that is behind the first to lose its vote.
		if slices.ContainsFunc(voters(plain), func(m Member) bool { return m.Verdict == verdict.Lags }) {
			return
		}
		for _, zone := range []func(Member) string{
			func(m Member) string { return m.Name },
			func(Member) string { return "a" },
		} {
			for i, m := range plain.Members {
				plain.Members[i].Zone = zone(m)
			}
			if got := Next(plain); !reflect.DeepEqual(got, want) {
				t.Fatalf("zones have changed the plan from %+v to %+v", want.Change, got.Change)
			}
		}
	})
}
