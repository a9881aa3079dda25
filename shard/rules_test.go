package shard

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestRules runs the scripts in testdata/rules. The commands are "worker" and "shards", which print
// that part of the verdict. With the argument "new" they forget all facts first. Each line of the
// input adds a fact, after which the rules are applied:
//
//	wait for=1s
//
//	self [client] [runs] [timeout=1s]
//	peer name=b [serves] [failing] [old] [full] [failed=(1,2)] [loaded=1 in=1s]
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
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata/rules", func(t *testing.T, path string) {
		var s *script
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.HasArg("new") {
				s = &script{facts: facts{now: time.Unix(1e6, 0), slow: make(map[int]time.Duration)}}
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

type script struct {
	facts
	history history
	lastRun uint64
}

func (s *script) step(l line) verdict {
	if l.Cmd == "wait" {
		s.now = s.now.Add(l.duration("for"))
		for index := range s.slow {
			s.slow[index] += l.duration("for")
		}
	} else if !s.addWorkerFact(l) {
		s.addSetFact(l)
	}

	if s.set != nil {
		s.set.now = instant(s.now.UnixMilli())
		s.set.revision++
	}
	v := judge(&s.history, s.facts)

	s.results, s.runsElsewhere = nil, false
	if s.set != nil {
		s.set.ledger, s.set.losses = v.shards.ledger, nil
	}
	return v
}

func (s *script) addWorkerFact(l line) bool {
	switch l.Cmd {
	case "self":
		s.client, s.runs, s.loadTimeout = l.HasArg("client"), l.HasArg("runs"), l.duration("timeout")
	case "peer":
		w := peer{good: !l.HasArg("failing"), planned: 1}
		w.Node, w.Reports, w.Compares = l.texts("name")[0], true, !l.HasArg("old")
		w.Serves, w.Failing, w.Max = l.HasArg("serves"), !w.good, oneIf(l.HasArg("full"))
		for _, index := range l.numbers("failed") {
			w.Failed = w.Failed.with(index)
		}
		for _, index := range l.numbers("loaded") {
			w.Took = map[int]time.Duration{index: l.duration("in")}
		}
		s.others = append(slices.DeleteFunc(s.others, func(old peer) bool { return old.Node == w.Node }), w)
	case "fail", "succeed":
		for _, index := range l.numbers("shards") {
			r := result{index: index, loading: l.duration("loading"), served: l.duration("served"), alone: l.HasArg("alone")}
			if l.Cmd == "fail" {
				r.err = "no database"
			}
			s.results = append(s.results, r)
			delete(s.slow, index)
		}
	case "slow":
		s.slow[l.numbers("shards")[0]] = (&Set{loadTimeout: s.loadTimeout}).slowAfter()
	case "elsewhere":
		s.runsElsewhere = true
	case "quarantined":
		s.ledger.Troubles = []trouble{{Index: l.numbers("shards")[0], Quarantine: quarantine{Cause: "errors"}}}
	default:
		return false
	}
	return true
}

func (s *script) addSetFact(l line) {
	now, shards := instant(s.now.UnixMilli()), l.numbers("shards")
	join := func(node string) workerRecord {
		s.lastRun++
		return workerRecord{Node: node, Run: s.lastRun}
	}
	stop := func() *workerRecord {
		for _, index := range shards {
			s.set.shards[index] = shardFacts{}
		}
		return &s.set.workers[slices.IndexFunc(s.set.workers, func(w workerRecord) bool { return w.Node == l.texts("name")[0] })]
	}

	switch l.Cmd {
	case "set":
		s.set = &setFacts{shards: make([]shardFacts, l.numbers("count")[0]), planned: len(l.texts("workers"))}
		for _, node := range l.texts("workers") {
			s.set.workers = append(s.set.workers, join(node))
			if !l.HasArg("full") {
				s.set.vacant = append(s.set.vacant, s.lastRun)
			}
		}
	case "join":
		s.set.workers = append(s.set.workers, join(l.texts("name")[0]))
		s.set.vacant = append(s.set.vacant, s.lastRun)
	case "run":
		for _, index := range shards {
			s.set.shards[index] = shardFacts{since: now, loaded: true}
		}
	case "die":
		w := stop()
		s.set.losses = []loss{{planWorker{ID: w.Run, Node: w.Node, Suspected: now}, shards}}
		if !l.HasArg("returns") {
			*w = join(w.Node)
		}
	case "error":
		w := stop()
		w.Failing, w.Error, w.Recent = l.HasArg("failing"), failurePrefix(shards[0])+"no database", nil
		w.Worked = l.HasArg("worked")
		for _, index := range shards {
			w.Recent = append(w.Recent, failedAttempt{Index: index, Began: now})
			if l.HasArg("avoids") {
				w.Failed = w.Failed.with(index)
			}
		}
	case "retry":
		s.set.retries = map[int]uint64{shards[0]: s.set.revision + 1}
	default:
		l.Fatalf(l.t, "unknown fact %q", l.Cmd)
	}
}

func (s *script) describeWorker(v workerVerdict) string {
	text := "good"
	switch {
	case v.report.Trial > 0:
		text = "failing, asks for a trial"
	case v.report.Failing && s.history.trialAt.After(s.now):
		text = fmt.Sprint("failing, pauses for ", s.history.trialAt.Sub(s.now))
	case v.report.Failing:
		text = "failing"
	}

	if v.unready {
		text += "; unready"
	}
	if v.report.Failed != nil {
		text += fmt.Sprint("; avoided by ", slices.Collect(v.report.Failed.all()))
	}
	if v.cancel != nil {
		text += fmt.Sprint("; cancels ", v.cancel)
	}
	return text
}

func (s *script) describeShards(v shardVerdict) string {
	groups := make(map[string][]int)
	for _, suspect := range v.suspects {
		text := fmt.Sprintf("suspect, %d on a worker", suspect.limit)
		if suspect.trial {
			text = "on trial"
		}
		if suspect.on != 0 {
			text += fmt.Sprint(" on worker ", suspect.on)
		}
		groups[text] = append(groups[text], suspect.index)
	}
	for index := range v.withheld.all() {
		q := v.ledger.find(index).Quarantine
		text := fmt.Sprintf("quarantined for %v: %s", q.Due.since(s.set.now), q.Cause)
		groups[text] = append(groups[text], index)
	}

	var lines []string
	for _, text := range slices.Sorted(maps.Keys(groups)) {
		lines = append(lines, fmt.Sprint(groups[text], " ", text))
	}
	if v.hold {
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
		if got := describeFailure(3, errors.New(text)); got != "shard 3: "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
