package handover_test

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/consensus/handover"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/testutil/fields"
)

// TestPolicy runs the scripts in testdata. Each "lead voters=N" begins with a sound cluster that voter 1
// leads. The others report twice a second. Its lines are:
//
//	ID FIELD=VALUE...   changes the facts of the leader or of another voter, or its verdict
//	ID mute             stops its reports
//	wait DURATION       lets time pass, and prints the moves; the same facts hold for the next leader
//	request ID...       asks for a move to one of these voters
//	unsent              no later move begins
//	unfinished          later moves begin, and do not end
//	debt                prints the budget
func TestPolicy(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var voters int
			d.ScanArgs(t, "voters", &voters)
			s := newScript(voters)
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				s.run(t, words[0], words[1:])
			}
			return cmp.Or(s.out.String(), "stays")
		})
	})
}

const origin = time.Hour

var (
	reasons  = []string{"NoMajority", "FewerLinks", "SlowDisk", "Busy", "Requested"}
	verdicts = []string{"silent", "stuck", "lags", "works"}
)

type script struct {
	facts  handover.Facts
	budget handover.Budget
	policy handover.Policy

	now  time.Duration
	mute uint64
	fate string // of moves
	out  strings.Builder
}

func newScript(voters int) *script {
	s := &script{now: origin, facts: handover.Facts{Majority: voters/2 + 1, Reach: voters, ShortestTTL: 5 * time.Second}}
	s.policy = handover.NewPolicy(&s.budget)
	for id := 2; id <= voters; id++ {
		s.facts.Others = append(s.facts.Others, handover.Voter{ID: uint64(id), Verdict: verdict.Works, Match: 10, Reach: voters})
	}
	return s
}

func (s *script) run(t *testing.T, command string, args []string) {
	switch command {
	case "wait":
		for range fields.Duration(t, args[0]) / timeouts.Tick {
			s.tick()
		}
	case "request":
		var among []uint64
		for _, arg := range args {
			among = append(among, parseID(t, arg))
		}
		s.begin(handover.Request(&s.facts, among...))
	case "unsent", "unfinished":
		s.fate = command
	case "debt":
		fmt.Fprintf(&s.out, "debt: links %v, speed %v\n",
			s.budget.Debt(handover.Links, s.now).Round(time.Minute), s.budget.Debt(handover.Speed, s.now).Round(time.Minute))
	case "1":
		fields.Set(t, &s.facts, args...)
	default:
		s.change(t, &s.facts.Others[parseID(t, command)-2], args)
	}
}

func (s *script) change(t *testing.T, v *handover.Voter, words []string) {
	for _, word := range words {
		switch i := slices.Index(verdicts, word); {
		case i >= 0:
			v.Verdict = verdict.Verdict(i)
		case word == "mute":
			s.mute = v.ID
		default:
			fields.Set(t, v, word)
		}
	}
}

func (s *script) tick() {
	if s.policy.IsTransferring() && s.policy.Prolong(&s.facts, s.now) == 0 {
		fmt.Fprintf(&s.out, "%v: given up\n", s.now-origin)
	}
	if s.facts.IsSound(len(s.facts.Others) + 1) {
		s.policy.Reset()
	} else {
		s.begin(s.policy.Decide(&s.facts, s.now))
	}

	s.now += timeouts.Tick
	for i := range s.facts.Others {
		v := &s.facts.Others[i]
		if v.ReportAge += timeouts.Tick; s.now%timeouts.Report == 0 && v.ID != s.mute {
			v.ReportAge = 0
		}
	}
}

func (s *script) begin(move handover.Move, ok bool) {
	if !ok || s.fate == "unsent" {
		return
	}

	fmt.Fprintf(&s.out, "%v: %s to %d", s.now-origin, reasons[move.Reason], move.To)
	if move.Forced {
		s.out.WriteString(", forced")
	}
	s.out.WriteString("\n")

	if s.policy.Began(move, s.now); s.fate != "unfinished" {
		s.policy = handover.NewPolicy(&s.budget)
	}
}

func parseID(t *testing.T, text string) uint64 {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return id
}
