package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// TestScripts runs the scripts in testdata. "new" begins a set of 100 shards without workers, and
// "then" continues. Each line of the input is an event, after which the oldest worker decides:
//
//	join NODE [min=N] [resumes] [count=N]
//	leave NODE      its record says that it is leaving
//	die NODE        it loses its session
//	report NODE [serves] [failing] [error=SHARD]
//	drain NODE
//	zone NODE ZONE
//	late DURATION   sets the scheduling delay
//	wait DURATION   the planner also decides whenever it has asked to wake
//
// The output has each call of Make, with the time since "new" and the number of shards on each node, and
// then what the planner waits for. Shards move and load at once, except for one with an error.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var s *script
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "new" {
				s = newScript()
			}

			s.out.Reset()
			for line := range strings.Lines(d.Input) {
				cmd, args, err := datadriven.ParseLine(strings.TrimSpace(line))
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				s.apply(t, &datadriven.TestData{Pos: d.Pos, Cmd: cmd, CmdArgs: args})
				s.decide()
			}
			return s.out.String() + s.describeWait()
		})
	})
}

const scriptShards = 100

// script is a set without a cluster.
type script struct {
	began, now, wake time.Time
	out              strings.Builder

	planner Planner
	view    *View
	facts   Facts
	input   Input
}

func newScript() *script {
	now := time.Unix(1e6, 0)
	s := &script{began: now, now: now, view: NewView(0, "", scriptShards)}
	s.facts = Facts{Zones: make(map[string]string), Flaps: make(rules.Flaps)}
	s.input.Set, s.input.Locks, s.input.ValueBytes = "jobs", make([][]*state.Slot, scriptShards), 1<<20
	return s
}

func (s *script) apply(t *testing.T, event *datadriven.TestData) {
	arg := event.CmdArgs[0].Key
	duration := func() time.Duration {
		d, err := time.ParseDuration(arg)
		if err != nil {
			event.Fatalf(t, "%v", err)
		}
		return d
	}

	switch event.Cmd {
	case "drain":
		s.view = s.view.WithDrained(map[string]bool{arg: true})
	case "zone":
		s.facts.Zones[arg] = event.CmdArgs[1].Key
		s.planner.NoteZones(s.facts.Zones)
	case "late":
		s.facts.Delay = duration()
	case "wait":
		end := s.now.Add(duration())
		for hasCome(s.wake, end) {
			if !s.wake.After(s.now) {
				event.Fatalf(t, "the planner spins")
			}
			s.now = s.wake
			s.decide()
		}
		s.now = end
	default:
		s.changeGroup(t, event, arg)
		s.view = s.view.WithMembers(s.input.Workers, s.now)
	}
}

func (s *script) changeGroup(t *testing.T, event *datadriven.TestData, node string) {
	in := &s.input
	in.Revision++
	i := slices.IndexFunc(s.view.members, func(w record.Member) bool { return w.Node == node })
	scan := func(key string, n *int) bool {
		if event.HasArg(key) {
			event.ScanArgs(t, key, n)
		}
		return event.HasArg(key)
	}

	switch event.Cmd {
	case "join":
		w := record.Worker{Node: node, Count: scriptShards, Weight: 1, Resumes: event.HasArg("resumes")}
		scan("min", &w.Min)
		scan("count", &w.Count)
		in.Workers = append(in.Workers, &state.Slot{Token: in.Revision, Revision: in.Revision, Data: record.Encode(w)})

	case "die":
		s.facts.Flaps.Add(node, s.now)
		in.Workers = slices.Delete(in.Workers, i, i+1)
		if i == 0 {
			s.planner = Planner{}
		}

	case "leave", "report":
		w := s.view.members[i]
		w.Leaving, w.Serves, w.Failing = event.Cmd == "leave", event.HasArg("serves"), event.HasArg("failing")
		w.Recent = nil
		if index := 0; scan("error", &index) {
			w.Failed = slices.Clone(w.Failed).With(index)
			w.Recent = []record.FailedAttempt{{Index: index, Began: record.Instant(s.now.UnixMilli())}}
		}
		in.Workers[i] = &state.Slot{Token: w.ID, Revision: in.Revision, Data: record.Encode(w.Worker)}

	default:
		event.Fatalf(t, "unknown event %q", event.Cmd)
	}
}

func (s *script) decide() {
	d := s.planner.Decide(s.view, s.facts, s.now)
	if s.wake = d.Wake; !d.Due {
		return
	}

	var next *record.Plan
	s.input.Time = uint64(s.now.UnixMilli())
	next, s.wake = s.planner.Make(d, s.input, s.now)

	var shares []string
	for _, w := range next.Workers {
		shares = append(shares, fmt.Sprint(w.Node, "=", next.Shares()[w.ID]))
	}
	fmt.Fprintf(&s.out, "%v: plans %s\n", s.now.Sub(s.began), strings.Join(shares, " "))

	if next != s.view.plan {
		s.follow(next)
		s.decide()
	}
}

// follow gives each shard to its planned owner.
func (s *script) follow(p *record.Plan) {
	s.input.Revision++
	for index := range s.input.Locks {
		owner, _ := p.Of(index)
		slot := &state.Slot{Member: queue.MemberName("node", owner)}
		if p.Ledger.Find(index) == nil {
			slot.Data = record.Encode(record.Owner{Since: record.Instant(p.Time)})
		}
		if s.view.plan.Gives(owner, index) {
			slot.Data = s.input.Locks[index][0].Data
		}
		slot.Revision, s.input.Locks[index] = s.input.Revision, []*state.Slot{slot}
	}
	s.view, s.facts.Last = s.view.WithPlan(p), p
}

func (s *script) describeWait() string {
	text := "waits for a change"
	if !s.wake.IsZero() {
		text = fmt.Sprint("wakes at ", s.wake.Sub(s.began))
	}
	if why := s.planner.Blocked(); why != "" {
		text += "\nblocked: " + why
	}
	return text
}
