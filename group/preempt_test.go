package group_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

const preemptAfter = 10 * time.Second

func preempting(t *testing.T, n *node, leaders int) *group.Member {
	t.Helper()
	return join(t, n.Group("g", group.ByPID(leaders), group.Preempt(preemptAfter)))
}

// untilRevoked returns how long it takes until the member is revoked, or 0 if that takes over an hour.
func untilRevoked(t *testing.T, m *group.Member) time.Duration {
	t.Helper()
	began := time.Now()
	select {
	case <-m.Context().Done():
		if cause := context.Cause(m.Context()); cause != group.ErrRevoked {
			t.Fatalf("%s ends with %v", m.Name(), cause)
		}
		return time.Since(began)
	case <-time.After(time.Hour):
		return 0
	}
}

func TestPreemptRevokesOneLeaderAtATime(t *testing.T) {
	withCluster(t, 5, func(t *testing.T, w *testCluster) {
		echo, charlie, delta := preempting(t, w.nodes[4], 3), preempting(t, w.nodes[2], 3), preempting(t, w.nodes[3], 3)
		bravo, alpha := preempting(t, w.nodes[1], 3), preempting(t, w.nodes[0], 3)

		if took := untilRevoked(t, charlie); took != preemptAfter {
			t.Errorf("charlie is revoked after %v", took)
		}
		if untilRevoked(t, delta) != 0 || echo.Context().Err() != nil || alpha.Leading(3) {
			t.Error("the group has moved on before charlie has left")
		}

		leave(t, charlie)
		charlie = preempting(t, w.nodes[2], 3)
		for _, next := range []*group.Member{delta, echo} {
			untilRevoked(t, next)
			leave(t, next)
		}
		if untilRevoked(t, charlie) != 0 || alpha.Position() != 0 || bravo.Position() != 1 || !charlie.Leading(3) {
			t.Errorf("the group is %v", w.memberNames("g"))
		}
	})
}

func TestPreemptDelayDoubles(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		bravo := preempting(t, w.nodes[1], 1)
		takeOver := func(want time.Duration) {
			t.Helper()
			preempting(t, w.nodes[0], 1)
			if took := untilRevoked(t, bravo); took != want {
				t.Fatalf("bravo is revoked after %v, want %v", took, want)
			}
			leave(t, bravo)
			bravo = preempting(t, w.nodes[1], 1)
			end(w.nodes[0])
		}
		takeOver(preemptAfter)
		takeOver(2 * preemptAfter)
		takeOver(4 * preemptAfter)

		for range 60 { // for much longer than the key's TTL
			preempting(t, w.nodes[0], 1)
			time.Sleep(time.Minute)
			end(w.nodes[0])
		}
		takeOver(8 * preemptAfter)

		attempts, err := w.nodes[0].KV().Get(t.Context(), "kith/preempted/g/1")
		if err != nil || string(attempts.Value) != "4" || attempts.TTL != 4*16*preemptAfter {
			t.Errorf("the key is %+v, error %v", attempts, err)
		}

		// Ten minutes as the leader end the doubling.
		preempting(t, w.nodes[0], 1)
		leave(t, bravo)
		bravo = preempting(t, w.nodes[1], 1)
		time.Sleep(10*time.Minute + 2*time.Second)
		end(w.nodes[0])
		takeOver(preemptAfter)
	})
}

func TestPreemptLeavesLeaderAlone(t *testing.T) {
	for name, wait := range map[string]func(*testing.T, *testCluster){
		"without the option": func(t *testing.T, w *testCluster) { join(t, w.nodes[0].Group("g", group.ByPID(1))) },
		"with a higher PID":  func(t *testing.T, w *testCluster) { preempting(t, w.nodes[3], 1) },
		"without a PID": func(t *testing.T, w *testCluster) {
			w.nodes[0].PID = 0
			preempting(t, w.nodes[0], 1)
		},
		"behind a member that is not ready": func(t *testing.T, w *testCluster) {
			w.nodes[0].BarrierError = errors.New("not ready")
			preempting(t, w.nodes[0], 1)
			preempting(t, w.nodes[1], 1)
		},
		"if the attempt cannot be recorded": func(t *testing.T, w *testCluster) {
			w.nodes[0].BeforePropose = func(_ context.Context, cmd *statepb.Command) error {
				if cmd.GetTxn() != nil {
					return kv.ErrQuota
				}
				return nil
			}
			preempting(t, w.nodes[0], 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 4, func(t *testing.T, w *testCluster) {
				charlie := preempting(t, w.nodes[2], 1)
				wait(t, w)
				if took := untilRevoked(t, charlie); took != 0 {
					t.Errorf("the leader is revoked after %v", took)
				}
			})
		})
	}
}

// A member that allows one leader would not lead if one of two leaders left.
func TestPreemptWithFewerLeaders(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, w *testCluster) {
		preempting(t, w.nodes[1], 2)
		charlie := preempting(t, w.nodes[2], 2)
		preempting(t, w.nodes[0], 1)
		if untilRevoked(t, charlie) != 0 || !slices.Equal(w.memberNames("g"), []string{"bravo", "charlie", "alpha"}) {
			t.Errorf("a leader is revoked; the group is %v", w.memberNames("g"))
		}
	})
}

func TestPreemptInvalid(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		for want, options := range map[string][]group.Option{
			"needs ByPID": {group.Preempt(time.Minute)},
			"at least 1s": {group.ByPID(1), group.Preempt(30)},
		} {
			_, err := w.nodes[0].Group("g", options...).Join(t.Context())
			if !errors.Is(err, group.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}
