package consensus

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/bubble"
	"github.com/kith-go/kith/internal/testutil/long"
)

// startAtLevel2 starts the voters a, b and c, of which a leads, and the observers o and p. The nodes
// in old pose as release 0.4.0.
func startAtLevel2(t *testing.T, old ...string) *env {
	e := newEnv(t)
	e.supports = make(map[string]uint64)
	for _, name := range old {
		e.supports[name] = 2
	}

	e.cluster = clusterOf(3)
	e.cluster.Feature = 2
	for _, m := range e.cluster.GetMembers() {
		e.add(m.GetName(), m.GetRaftId())
	}
	e.runAll("campaign a", "observe o", "observe p")
	return e
}

// proposeOnPrefix proposes a transaction that needs level 3.
func (e *env) proposeOnPrefix(via string) error {
	ctx, cancel := context.WithTimeout(e.t.Context(), time.Minute)
	defer cancel()

	cmd := put("key", "value")
	cmd.GetTxn().Conditions = []*statepb.Condition{{Test: statepb.Condition_PREFIX_UNCHANGED, Name: "other/"}}
	result, err := e.running(via).Propose(ctx, cmd)
	if err == nil && result.GetCode() != statepb.Result_OK {
		e.t.Errorf("%s: %v", via, result)
	}
	return err
}

// wantObstacle checks that each of the nodes refuses such a transaction with this reason.
func (e *env) wantObstacle(reason string, nodes ...string) {
	e.t.Helper()
	for _, via := range nodes {
		err := e.proposeOnPrefix(via)
		if !errors.Is(err, outcome.ErrInvalid) || outcome.Of(err) != outcome.NotDone ||
			!strings.Contains(err.Error(), "need feature level 3, and the cluster has level 2: "+reason) {
			e.t.Errorf("%s: %v; want %q", via, err, reason)
		}
	}
}

func (e *env) wantLevel(want uint64) {
	e.t.Helper()
	if level := e.running("a").Feature(); level != want {
		e.t.Errorf("the cluster has level %d, want %d", level, want)
	}
}

func TestCommandRaisesFeature(t *testing.T) {
	for _, via := range []string{"a", "b", "o"} {
		bubble.Test(t, func(t *testing.T) {
			e := startAtLevel2(t)
			e.run("crash c") // the leader has met it
			e.wantLevel(2)

			began := time.Now()
			if err := e.proposeOnPrefix(via); err != nil || time.Since(began) > time.Second {
				t.Errorf("%s: %v after %v", via, err, time.Since(began))
			}
			e.wantLevel(state.PrefixFeature)
		})
	}
}

func TestCommandNamesOldNode(t *testing.T) {
	for old, reason := range map[string]string{
		"a": "a runs a release that supports only level 2",
		"c": "c runs a release that supports only level 2",
		"p": "the observer p runs a release that supports only level 2",
	} {
		bubble.Test(t, func(t *testing.T) {
			e := startAtLevel2(t, old)
			e.wantObstacle(reason, "b", "o")
			e.wantLevel(2)

			e.run("crash " + old)
			delete(e.supports, old)
			e.runAll("restart "+old, "campaign a", "wait 5s")
			for _, via := range []string{"o", "b"} {
				if err := e.proposeOnPrefix(via); err != nil {
					t.Errorf("%s, after the upgrade of %s: %v", via, old, err)
				}
			}
		})
	}
}

func TestCommandNamesUnknownNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		e := startAtLevel2(t)
		e.runAll("crash a c", "restart a", "campaign a")
		e.wantObstacle("c does not answer, so its release is unknown", "a", "b", "o")
		e.wantLevel(2)
	})
}

// An observer of an earlier release would halt at the higher level.
func TestOldObserverKeepsFeature(t *testing.T) {
	long.Test(t)
	bubble.Test(t, func(t *testing.T) {
		e := startAtLevel2(t, "p")
		e.run("crash o")
		e.wantObstacle("the observer p", "a")
		time.Sleep(raiseAfter + time.Minute)
		e.wantLevel(2)

		e.run("crash p")
		time.Sleep(raiseAfter - time.Minute)
		e.wantLevel(2)
		time.Sleep(2 * time.Minute)
		e.wantLevel(state.DefaultFeature)
	})
}

// Beside an earlier release a limit refuses as it does there. Afterwards the refusal raises the level.
func TestRefusalRaisesFeature(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		e := startAtLevel2(t, "c")
		want := func(code statepb.Result_Code, cmd *statepb.Command, level uint64) {
			t.Helper()
			if result, err := e.running("o").Propose(t.Context(), cmd); err != nil || result.Code != code {
				t.Errorf("got %v, %v; want %v", result, err, code)
			}
			e.wantLevel(level)
		}

		limits := &statepb.SetLimits{Limits: &statepb.Limits{StateBytes: 1024}}
		want(statepb.Result_OK, &statepb.Command{Op: &statepb.Command_SetLimits{SetLimits: limits}}, 2)
		want(statepb.Result_OK, put("data", strings.Repeat("x", 850)), 2)
		want(statepb.Result_QUOTA, put(state.DrainedPrefix+"a", ""), 2)

		e.run("crash c")
		delete(e.supports, "c")
		e.runAll("restart c", "wait 5s")
		want(statepb.Result_QUOTA, put("more", ""), 2)
		want(statepb.Result_OK, put(state.DrainedPrefix+"a", ""), state.ReserveFeature)
	})
}

// Below its level the command would halt nodes of 0.6.0, and it does not raise the level.
func TestSessionTTLRaisesNoFeature(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		e := startAtLevel2(t)
		set := &statepb.Command_SetSessionTtl{SetSessionTtl: &statepb.SetSessionTTL{Session: 1, TtlMs: 10_000}}
		for _, via := range []string{"a", "b", "o"} {
			_, err := e.running(via).Propose(t.Context(), &statepb.Command{Op: set})
			if !errors.Is(err, outcome.ErrInvalid) || outcome.Of(err) != outcome.NotDone {
				t.Errorf("%s: %v", via, err)
			}
		}

		e.run("wait 5s")
		e.wantLevel(2)
	})
}
