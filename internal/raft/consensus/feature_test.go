package consensus

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/long"
)

// startAtLevel starts the voters a, b and c from a stored cluster. The nodes in previous pose as the
// previous release.
func startAtLevel(t *testing.T, level uint64, previous ...string) *env {
	e := newEnv(t)
	e.supports = make(map[string]uint64)
	for _, name := range previous {
		e.supports[name] = state.BaseFeature
	}

	e.cluster = clusterOf(3)
	e.cluster.Feature = level
	for _, m := range e.cluster.GetMembers() {
		e.add(m.GetName(), m.GetRaftId())
	}
	return e
}

func (e *env) wantLevel(name string, want uint64) {
	e.t.Helper()
	if level := e.running(name).Feature(); level != want {
		e.t.Errorf("%s has level %d, want %d", name, level, want)
	}
}

// The level rises only through the log, before the first command, and needs only a majority.
func TestStoredClusterReachesBase(t *testing.T) {
	for level := uint64(1); level < state.BaseFeature; level++ {
		for _, via := range []string{"a", "b"} {
			synctest.Test(t, func(t *testing.T) {
				e := startAtLevel(t, level)
				e.run("crash c")
				e.wantLevel(via, level)

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				cmd := put("key", "value")
				cmd.GetTxn().Conditions = []*statepb.Condition{{Test: statepb.Condition_PREFIX_UNCHANGED, Name: "other/"}}

				e.run("campaign a")
				if result, err := e.running(via).Propose(ctx, cmd); err != nil || result.Code != statepb.Result_OK {
					t.Errorf("level %d, via %s: %v, %v", level, via, result, err)
				}
				e.wantLevel(via, state.BaseFeature)

				e.runAll("restart c", "wait 5s")
				e.wantLevel("c", state.BaseFeature)
			})
		}
	}
}

// One node of the previous release keeps the way back open, and so does a member whose release is
// unknown. The way closes raiseAfter after the last upgrade.
func TestLevelRisesAfterLastUpgrade(t *testing.T) {
	long.Test(t)
	if state.Feature == state.BaseFeature {
		t.Skip("this release adds no level")
	}

	for name, tc := range map[string]struct {
		node string
		down bool
	}{
		"previous voter":    {node: "c"},
		"previous observer": {node: "o"},
		"voter is down":     {node: "c", down: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := startAtLevel(t, state.BaseFeature, tc.node)
				e.runAll("campaign a", "observe o")
				if tc.down {
					e.run("crash " + tc.node)
				}
				time.Sleep(raiseAfter + time.Minute)
				e.wantLevel("a", state.BaseFeature)

				if !tc.down {
					e.run("crash " + tc.node)
				}
				delete(e.supports, tc.node)
				e.run("restart " + tc.node)
				time.Sleep(raiseAfter - time.Minute)
				e.wantLevel("a", state.BaseFeature)

				time.Sleep(2 * time.Minute)
				e.wantLevel(tc.node, state.Feature)
			})
		})
	}
}
