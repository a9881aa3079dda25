package shard

import (
	"reflect"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/bubble"
	"github.com/kith-go/kith/shard/internal/plan"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// fixedReplica shows a state that never changes. It implements only View.
type fixedReplica struct {
	replica.Replica
	machine *state.Machine
}

func (r fixedReplica) View(fn func(*state.Machine)) error {
	fn(r.machine)
	return nil
}

// stateWithWorker returns a state in which a group has one slot, and the token of that slot.
func stateWithWorker(t *testing.T, group string, limits *statepb.Limits) (*state.Machine, uint64) {
	t.Helper()
	machine, err := state.Bootstrap(&statepb.Cluster{
		Id:            "test",
		Members:       []*statepb.Member{{RaftId: 1, Name: "alpha", Pid: 1, Directory: "alpha"}},
		Configuration: &statepb.Configuration{Voters: []uint64{1}},
		Limits:        limits,
		NextMember:    2,
	}, 1, 1)
	if err != nil {
		t.Fatal(err)
	}

	apply := func(b *statepb.Batch) *statepb.Result {
		data, _ := (&statepb.Entry{Term: 1, Batches: []*statepb.Batch{b}}).MarshalVT()
		out, err := machine.Apply(machine.Index()+1, 1, data)
		if err != nil || out.Answers[0].Result.Code != statepb.Result_OK {
			t.Fatalf("answers %v, error %v", out.Answers, err)
		}
		return out.Answers[0].Result
	}
	proposer := apply(&statepb.Batch{Registration: &statepb.Registration{Member: 1, Incarnation: 1}}).Revision
	propose := func(c *statepb.Command) *statepb.Result {
		return apply(&statepb.Batch{Proposer: proposer, Commands: []*statepb.Command{c}})
	}

	open := &statepb.OpenSession{Member: 1, TtlMs: 10_000}
	enter := &statepb.Enter{
		Queue:   &statepb.QueueName{Kind: statepb.QueueName_GROUP, Name: group},
		Session: propose(&statepb.Command{Seq: 1, Op: &statepb.Command_OpenSession{OpenSession: open}}).Revision,
		Member:  "alpha",
	}
	return machine, propose(&statepb.Command{Seq: 2, Op: &statepb.Command_Enter{Enter: enter}}).Token
}

// lonePlanner returns the only worker of a set of two shards. Its last plan has this ledger.
func lonePlanner(t *testing.T, l record.Ledger, valueBytes uint64) *localMember {
	t.Helper()
	machine, id := stateWithWorker(t, "workers", &statepb.Limits{ValueBytes: valueBytes})
	r := fixedReplica{machine: machine}
	manager := &Manager{queues: queue.New(r, "alpha"), replica: r, agreedTime: machine.Time}
	set := &Set{manager: manager, name: "jobs", group: "workers", count: 2, weight: 1}

	m := &localMember{worker: &worker{set: set, past: &past{}, replica: r}, id: id}
	m.members = []record.Member{{Worker: m.firstRecord(), ID: id}}
	c, err := set.read()
	if err != nil {
		t.Fatal(err)
	}

	m.plan = plan.MakePlan(set.name, c, plan.Placement{Workers: m.candidates(m.members), Verdict: rules.ShardVerdict{Ledger: l}}, nil)
	m.planner.plan = m.plan
	return m
}

func TestOversizedPlanDropsClosedDeathsFirst(t *testing.T) {
	troubles := []record.Trouble{{Index: 1, Quarantine: record.Quarantine{Cause: "its owners keep dying", Kills: 1, Due: 15_000}}}
	withDeaths := func(open, closed int) record.Ledger {
		deaths := make([]record.Death, open+closed)
		for i := range deaths {
			deaths[i] = record.Death{Run: uint64(100 + i), Node: "bravo"}
			if i < open {
				deaths[i].Shards = record.Bitmap{}.With(0)
			}
		}
		return record.Ledger{Deaths: deaths, Troubles: troubles}
	}

	for name, c := range map[string]struct{ before, want record.Ledger }{
		"all fit":                {withDeaths(1, 2), withDeaths(1, 2)},
		"too many closed deaths": {withDeaths(1, rules.MaxDeaths), withDeaths(1, 0)},
		"too many open deaths":   {withDeaths(rules.MaxDeaths, 1), record.Ledger{}},
	} {
		t.Run(name, func(t *testing.T) {
			if p, _ := lonePlanner(t, c.before, 1<<10).nextPlan(); !reflect.DeepEqual(p.Ledger, c.want) {
				t.Errorf("got %+v, want %+v", p.Ledger, c.want)
			}
		})
	}
}

func TestClosedDeathsAreReviewedOnlyToExpire(t *testing.T) {
	open, closed := record.Death{Shards: record.Bitmap{}.With(0)}, record.Death{}
	for name, c := range map[string]struct {
		deaths []record.Death
		after  time.Duration
	}{
		"open":   {[]record.Death{open}, deathReview},
		"both":   {[]record.Death{closed, open, closed}, deathReview},
		"closed": {[]record.Death{closed}, rules.Memory},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var m localMember
				m.planner.made, m.planner.verdict.Ledger.Deaths = time.Now(), c.deaths
				if m.ledgerIsDue() || time.Until(m.next) != c.after {
					t.Errorf("the planner wakes after %v, want %v", time.Until(m.next), c.after)
				}

				time.Sleep(c.after)
				if !m.ledgerIsDue() {
					t.Errorf("no review is due after %v", c.after)
				}
			})
		})
	}
}
