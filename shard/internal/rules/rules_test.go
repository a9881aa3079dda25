package rules

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/shard/internal/record"
)

// TestRules runs the scripts in testdata. The commands are "worker" and "shards", which print
// that part of the verdict. With the argument "new" they forget all facts first. Each line of the
// input adds a fact, after which the rules are applied:
//
//	wait for=1s
//
//	self [client] [runs] [timeout=1s]
//	peer name=b [serves] [failing] [full] [failed=(1,2)] [loaded=1 in=1s]
//	fail shards=(1,2) [alone] [loading=1s] [served=1s]
//	succeed shards=1
//	slow shards=1
//	elsewhere
//	quarantined shards=1
//
//	set count=8 workers=(a,b) [full]
//	join name=c
//	run shards=(1,2)
//	die name=a shards=(1,2) [returns]
//	error name=a shards=1 [failing] [worked] [avoids]
//	retry shards=1
//
// A peer has one shard. "slow" is a load that has just become slow, and
// "elsewhere" sets Facts.RunsElsewhere once. A new worker on the same node replaces one that dies. A
// shard avoids the worker after an "error" only with "avoids". Workers are numbered from 1 as they join.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var s *script
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.HasArg("new") {
				s = &script{Now: time.Unix(1e6, 0), Slow: make(map[int]time.Duration)}
			}

			var v verdict
			for text := range strings.Lines(d.Input) {
				cmd, args, err := datadriven.ParseLine(strings.TrimSpace(text))
				if err != nil {
					d.Fatalf(t, "%v", err)
				}
				v = s.step(line{&datadriven.TestData{Pos: d.Pos, Cmd: cmd, CmdArgs: args}, t})
			}

			if d.Cmd == "worker" {
				return s.describeWorker(v.worker)
			}
			return s.describeShards(v.shards)
		})
	})
}

type line struct {
	*datadriven.TestData
	t *testing.T
}

func (l line) texts(key string) []string {
	for _, arg := range l.CmdArgs {
		if arg.Key == key {
			return arg.Vals
		}
	}
	return nil
}

func (l line) numbers(key string) (numbers []int) {
	for _, text := range l.texts(key) {
		n, err := strconv.Atoi(text)
		if err != nil {
			l.Fatalf(l.t, "%v", err)
		}
		numbers = append(numbers, n)
	}
	return numbers
}

func (l line) duration(key string) time.Duration {
	d, err := time.ParseDuration(append(l.texts(key), "0")[0])
	if err != nil {
		l.Fatalf(l.t, "%v", err)
	}
	return d
}

type verdict struct {
	worker WorkerVerdict
	shards ShardVerdict
}

type script struct {
	Facts
	set     *SetFacts // nil in scripts about a worker
	history History
	lastRun uint64
}

func (s *script) step(l line) verdict {
	if l.Cmd == "wait" {
		s.Now = s.Now.Add(l.duration("for"))
		for index := range s.Slow {
			s.Slow[index] += l.duration("for")
		}
	} else if !s.addWorkerFact(l) {
		s.addSetFact(l)
	}

	v := verdict{worker: s.history.Judge(s.Facts)}
	s.Results, s.RunsElsewhere = nil, false

	if s.set != nil {
		s.set.Now = record.Instant(s.Now.UnixMilli())
		s.set.Revision++
		v.shards = JudgeShards(*s.set)
		s.set.Ledger, s.set.Losses = v.shards.Ledger, nil
	}
	return v
}

func (s *script) addWorkerFact(l line) bool {
	switch l.Cmd {
	case "self":
		s.Client, s.Runs, s.LoadTimeout = l.HasArg("client"), l.HasArg("runs"), l.duration("timeout")
	case "peer":
		w := Peer{Good: !l.HasArg("failing"), Planned: 1,
			Node: l.texts("name")[0]}
		w.Serves, w.Failing = l.HasArg("serves"), !w.Good
		if l.HasArg("full") {
			w.Max = 1
		}
		for _, index := range l.numbers("failed") {
			w.Failed = w.Failed.With(index)
		}
		for _, index := range l.numbers("loaded") {
			w.Took = map[int]time.Duration{index: l.duration("in")}
		}
		s.Others = append(slices.DeleteFunc(s.Others, func(old Peer) bool { return old.Node == w.Node }), w)
	case "fail", "succeed":
		for _, index := range l.numbers("shards") {
			r := Result{Index: index, Loading: l.duration("loading"), Served: l.duration("served"), Alone: l.HasArg("alone")}
			if l.Cmd == "fail" {
				r.Err = "no database"
			}
			s.Results = append(s.Results, r)
			delete(s.Slow, index)
		}
	case "slow":
		s.Slow[l.numbers("shards")[0]] = cmp.Or(s.LoadTimeout, SlowLoad)
	case "elsewhere":
		s.RunsElsewhere = true
	case "quarantined":
		s.Ledger.Troubles = []record.Trouble{{Index: l.numbers("shards")[0], Quarantine: record.Quarantine{Cause: "errors"}}}
	default:
		return false
	}
	return true
}

func (s *script) addSetFact(l line) {
	now, shards := record.Instant(s.Now.UnixMilli()), l.numbers("shards")
	join := func(node string) record.Worker {
		s.lastRun++
		return record.Worker{Node: node, Run: s.lastRun}
	}
	stop := func() *record.Worker {
		for _, index := range shards {
			s.set.Shards[index] = ShardFacts{}
		}
		return &s.set.Workers[slices.IndexFunc(s.set.Workers, func(w record.Worker) bool { return w.Node == l.texts("name")[0] })]
	}

	switch l.Cmd {
	case "set":
		s.set = &SetFacts{Shards: make([]ShardFacts, l.numbers("count")[0]), Planned: len(l.texts("workers"))}
		for _, node := range l.texts("workers") {
			s.set.Workers = append(s.set.Workers, join(node))
			if !l.HasArg("full") {
				s.set.Vacant = append(s.set.Vacant, s.lastRun)
			}
		}
	case "join":
		s.set.Workers = append(s.set.Workers, join(l.texts("name")[0]))
		s.set.Vacant = append(s.set.Vacant, s.lastRun)
	case "run":
		for _, index := range shards {
			s.set.Shards[index] = ShardFacts{Since: now, Loaded: true}
		}
	case "die":
		w := stop()
		s.set.Losses = []Loss{{record.PlanWorker{ID: w.Run, Node: w.Node, Suspected: now}, shards}}
		if !l.HasArg("returns") {
			*w = join(w.Node)
		}
	case "error":
		w := stop()
		w.Failing, w.Error, w.Recent = l.HasArg("failing"), FailurePrefix(shards[0])+"no database", nil
		w.Worked = l.HasArg("worked")
		for _, index := range shards {
			w.Recent = append(w.Recent, record.FailedAttempt{Index: index, Began: now})
			if l.HasArg("avoids") {
				w.Failed = w.Failed.With(index)
			}
		}
	case "retry":
		s.set.Retries = map[int]uint64{shards[0]: s.set.Revision + 1}
	default:
		l.Fatalf(l.t, "unknown fact %q", l.Cmd)
	}
}

func (s *script) describeWorker(v WorkerVerdict) string {
	text := "good"
	switch {
	case v.Report.Trial > 0:
		text = "failing, asks for a trial"
	case v.Report.Failing && s.history.trialAt.After(s.Now):
		text = fmt.Sprint("failing, pauses for ", s.history.trialAt.Sub(s.Now))
	case v.Report.Failing:
		text = "failing"
	}

	if v.Unready {
		text += "; unready"
	}
	if v.Report.Failed != nil {
		text += fmt.Sprint("; avoided by ", slices.Collect(v.Report.Failed.All()))
	}
	if v.Cancel != nil {
		text += fmt.Sprint("; cancels ", v.Cancel)
	}
	return text
}

func (s *script) describeShards(v ShardVerdict) string {
	groups := make(map[string][]int)
	for _, suspect := range v.Suspects {
		text := fmt.Sprintf("suspect, %d on a worker", suspect.Limit)
		if suspect.Trial {
			text = "on trial"
		}
		if suspect.On != 0 {
			text += fmt.Sprint(" on worker ", suspect.On)
		}
		groups[text] = append(groups[text], suspect.Index)
	}
	for index := range v.Withheld.All() {
		q := v.Ledger.Find(index).Quarantine
		text := fmt.Sprintf("quarantined for %v: %s", q.Due.Since(s.set.Now), q.Cause)
		groups[text] = append(groups[text], index)
	}

	var lines []string
	for _, text := range slices.Sorted(maps.Keys(groups)) {
		lines = append(lines, fmt.Sprint(groups[text], " ", text))
	}
	if v.Hold {
		lines = append(lines, "no moves")
	}
	if lines == nil {
		return "nothing"
	}
	return strings.Join(lines, "\n")
}

func TestDescribeFailure(t *testing.T) {
	euros := strings.Repeat("€", 99)
	for text, want := range map[string]string{
		"shard: first\nsecond":                    "first; second",
		"panic\ngoroutine 7 [running]:\nmain.f()": "panic",
		"a" + strings.Repeat(euros, 3) + "z":      "a" + euros + " … " + euros + "z",
	} {
		if got := DescribeFailure(3, errors.New(text)); got != "shard 3: "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
