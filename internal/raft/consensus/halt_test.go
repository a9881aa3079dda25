package consensus

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// A member that must halt falls silent at once, and reports the halt when its mark is on disk (S3).
func TestMarkPrecedesHalt(t *testing.T) {
	for name, cause := range map[string]func(*gatedMember){
		"diverged": func(g *gatedMember) {
			other := appended(1, 2, 2)
			other.Entries[0].Data = nil
			g.inbox.do(func() { g.step(other) })
		},
		"damaged": func(g *gatedMember) {
			for range 3 {
				time.Sleep(timeouts.Election)
				g.inbox.do(func() { g.claimLost(errLogLost) })
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGatedMember(t)
				g.receive(appended(1, 2, 2))
				release := g.holdSyncs()
				cause(g)
				synctest.Wait()
				if !g.raftMu.TryLock() {
					t.Fatal("it holds raftMu while it waits for the disk")
				}
				g.raftMu.Unlock()

				g.inbox.do(func() { g.step(message(pb.MsgHeartbeat, 2, 5)) })
				if sent := g.take(pb.MsgHeartbeatResp); len(sent) != 0 || g.ctx.Err() != nil {
					t.Errorf("before the fsync it sent %v, and ended with %v", sent, context.Cause(g.ctx))
				}

				release()
				if synctest.Wait(); !errors.Is(context.Cause(g.ctx), outcome.ErrStateLost) {
					t.Errorf("after the fsync it ended with %v", context.Cause(g.ctx))
				}
				if store.CheckUsable(g.storeConfig()) == nil {
					t.Error("its directory has no mark")
				}
			})
		})
	}
}
