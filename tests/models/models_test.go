// Package models checks kith's own protocols with the model checker Spin. README.md describes the
// models. The package has only tests, and runs Spin only with the flag -models.
package models

import (
	"flag"
	"strings"
	"testing"
	"time"
)

var (
	runModels = flag.Bool("models", false, "check the models with Spin")
	runLarge  = flag.Bool("models.large", false, "check the models with Spin, also with larger bounds")

	showTraces = flag.Bool("models.traces", false, "log the steps that lead to each fault")
)

var (
	usualLimits = limits{depth: 300_000, megabytes: 400, hashBits: 21, time: 3 * time.Minute}
	largeLimits = limits{depth: 2_000_000, megabytes: 1900, hashBits: 24, time: 20 * time.Minute}
)

// model is a Promela file and the searches in it. Bounds and switches are lists of macros.
type model struct {
	name   string
	bounds []string // in which all properties hold
	large  []string // likewise, for -models.large
	faults []fault
}

// fault is a switch of a model, and the property that it violates within some bounds.
type fault struct{ name, bounds, violates string }

// README.md states these bounds.
var models = []model{
	{
		name:   "bootstrap",
		bounds: []string{"FIRST_START WIPES=4", "REBUILT WIPES=1"},
		large:  []string{"FIRST_START WIPES=5", "REBUILT WIPES=2"},
		faults: []fault{
			{"NO_LISTENING", "REBUILT WIPES=0", "oneCluster"},
			{"SOLE_VOTER_NOT_WAITING", "FIRST_START WIPES=1", "oneCluster"},
			{"JOIN_DOES_NOT_EXTEND", "REBUILT WIPES=0", "oneCluster"},
			{"HOST_NAME_NOT_KNOWN", "REBUILT WIPES=0", "oneCluster"},
			{"NO_GREETING", "REBUILT WIPES=0", "oneCluster"},
			{"OBSERVER_DIALS_LATE", "REBUILT WIPES=0", "oneCluster"},
			{"SILENCE_IS_CONNECTED", "REBUILT WIPES=0", "oneCluster"},
			{"SILENCE_STRETCHES", "REBUILT WIPES=0", "oneCluster"},
			{"CALLER_IS_TRUSTED", "REBUILT WIPES=0", "noForeignJoin"},
			{"NO_UNUSED_CHECK", "FIRST_START WIPES=2", "raftIDUsedOnce"},
		},
	},
	{
		name:   "discovery",
		bounds: []string{"FIRST_START", "EMPTIED"},
		faults: []fault{
			{"SILENCE_IS_ABSENCE", "EMPTIED", "oneCluster"},
			{"SET_NOT_DURABLE", "FIRST_START", "oneCluster"},
			{"START_AT_ONCE", "FIRST_START", "oneCluster"},
			{"ANY_ORDER", "FIRST_START", "noDeadlock"},
			{"DNS_OMITS_MEMBERS", "EMPTIED", "oneCluster"},
		},
	},
	{
		name:   "reads",
		bounds: []string{"ONE_BY_ONE", "REPLACE", "VIA_FIVE TERMS=2"},
		faults: []fault{
			{"ANY_TERM", "ONE_BY_ONE", "readIsFresh"},
			{"IN_MINORITY", "VIA_FIVE TERMS=2", "readIsFresh"},
			{"LEARNER_COUNTS", "REPLACE", "readIsFresh"},
			{"LEADER_HAS_NO_VOTE", "REPLACE", "readIsFresh"},
			{"IN_JOINT_CHANGE", "REPLACE", "readIsFresh"},
			{"BEFORE_FIRST_ENTRY", "ONE_BY_ONE", "readIsFresh"},
			{"AFTER_OWN_VOTE", "ONE_BY_ONE", "readIsFresh"},
			{"TWO_OPEN_CHANGES", "ONE_BY_ONE", "readIsFresh"},
			{"PASSED_ON", "REPLACE", "readIsFresh"},
			{"JOIN_SENT_REQUEST", "ONE_BY_ONE", "readIsFresh"},
			{"VOTE_BEFORE_SYNC", "ONE_BY_ONE", "readIsFresh"},
			{"RAFT_ID_REUSED", "ONE_BY_ONE", "readIsFresh"},
		},
	},
	{
		name:   "sessions",
		bounds: []string{"CLOCKS TTL=6", "CRASHES", "CRASHES EARLIER_RELEASE", "CLOCKS STALLS", "CLOCKS STALLS LAG=10"},
		large:  []string{"CLOCKS TTL=10", "CLOCKS STALLS TTL=8"},
		faults: []fault{
			{"TIMEOUT_IS_EVIDENCE", "CRASHES EARLIER_RELEASE", "holderStopsFirst"},
			{"SILENCE_NOT_ANNOUNCED", "CRASHES EARLIER_RELEASE", "holderStopsFirst"},
			{"CLIENT_WITHOUT_DEADLINE", "CLOCKS", "holderStopsFirst"},
			{"RENEW_WITHOUT_APPLYING", "CLOCKS STALLS", "lockIsUsedOrFree"},
			{"REFUSAL_IS_CRASH", "CRASHES", "holderStopsFirst"},
			{"RENEW_ALONE", "CLOCKS", "holderStopsFirst"},
			{"LAG_RESTARTS", "CLOCKS STALLS", "lockIsUsedOrFree"},
			{"NO_CLOCK_MARGIN", "CLOCKS", "holderStopsFirst"},
			{"LEADER_REPORT_SUFFICES", "CRASHES", "holderStopsFirst"},
			{"ANY_INCARNATION", "CRASHES", "holderStopsFirst"},
			{"RESET_IS_FIN", "CRASHES", "holderStopsFirst"},
			{"PROXY_IS_DIRECT", "CRASHES", "holderStopsFirst"},
			{"NO_GOODBYE", "CRASHES", "holderStopsFirst"},
		},
	},
	{
		name:   "stretch",
		bounds: []string{"LONG=4"},
		large:  []string{"LONG=6"},
		faults: []fault{
			{"RELY_BEFORE_COMMIT", "LONG=4", "holderStopsFirst"},
			{"SHORTEN_AT_ONCE", "LONG=4", "holderStopsFirst"},
			{"SHORTEN_BY_DEADLINE", "LONG=4", "holderStopsFirst"},
			{"COMMAND_ABANDONED", "LONG=4", "holderStopsFirst"},
			{"LEADER_SHORTENS", "LONG=4", "holderStopsFirst"},
			{"SHORT_CUT_ANY_TERM", "LONG=4", "holderStopsFirst"},
			{"SHORT_CUT_STALE_TERM", "LONG=4", "holderStopsFirst"},
			{"SHORT_CUT_IN_MINORITY", "LONG=4", "holderStopsFirst"},
		},
	},
	{
		name: "voters",
		bounds: []string{
			"SHRINK", "RETIRE", "GROW", "REPLACE WRITES=0",
			"TO_FIVE TERMS=2 WRITES=0", "TO_THREE TERMS=2 WRITES=0",
		},
		large: []string{"GROW TERMS=4"},
		faults: []fault{
			{"NO_HINTS", "RETIRE", "leaderIsElectable"},
			{"NO_HINTS_IN_REQUESTS", "REPLACE WRITES=0", "leaderIsElectable"},
			{"HINT_WITHOUT_TERM", "REPLACE WRITES=0", "noFalseFork"},
			{"COMMIT_NOT_SYNCED", "GROW", "leaderIsElectable"},
		},
	},
}

func (m model) file() string { return m.name + ".pml" }

func requireFlag(t *testing.T) {
	t.Helper()
	if !*runModels && !*runLarge {
		t.Skip("needs -models: run make models")
	}
}

// Without a switch, a complete search finds no violation and reaches every milestone.
func TestPropertiesHold(t *testing.T) {
	requireFlag(t)
	for _, m := range models {
		for _, bounds := range m.bounds {
			t.Run(m.name+"/"+bounds, func(t *testing.T) {
				t.Parallel()
				verify(t, search{model: m.file(), defines: bounds, limits: usualLimits, optimize: true})
			})
		}
	}
}

// These searches run one after the other, because each may take most of the memory.
func TestPropertiesHoldInLargeBounds(t *testing.T) {
	if !*runLarge {
		t.Skip("needs -models.large: run make soak")
	}
	for _, m := range models {
		for _, bounds := range m.large {
			t.Run(m.name+"/"+bounds, func(t *testing.T) {
				verify(t, search{model: m.file(), defines: bounds, limits: largeLimits, optimize: true})
			})
		}
	}
}

func verify(t *testing.T, s search) {
	t.Helper()
	verifier := s.compile(t)
	v, err := verifier.run()
	switch {
	case err != nil:
		t.Fatal(err)
	case v.violated != "":
		t.Fatalf("%s is violated:\n%s", v.violated, verifier.trace())
	case len(v.missed) > 0:
		t.Fatalf("milestones that no state reaches: %s", strings.Join(v.missed, ", "))
	}
	t.Logf("%d states", v.states)
}

// With a switch, Spin finds the fault.
func TestFaultsAreFound(t *testing.T) {
	requireFlag(t)
	for _, m := range models {
		for _, f := range m.faults {
			t.Run(m.name+"/"+f.name, func(t *testing.T) {
				t.Parallel()
				s := search{model: m.file(), defines: f.name + " " + f.bounds, limits: usualLimits}
				verifier := s.compile(t)
				v, err := verifier.run()
				if err != nil {
					t.Fatal(err)
				}

				if v.violated != f.violates {
					t.Fatalf("violated property: %q, want %q", v.violated, f.violates)
				}
				if *showTraces {
					t.Log(verifier.trace())
				}
			})
		}
	}
}
