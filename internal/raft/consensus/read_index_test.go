package consensus

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// No read of a burst waits for an answer or a tick, and most of them share a round.
func TestBurstOfReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startMember(t, memdisk.New())
		inLoop(t, r, func() { r.step(message(pb.MsgHeartbeat, 2, 1)) })
		for range 100 {
			go r.Barrier(t.Context())
			synctest.Wait()
		}

		synctest.Sleep(minRoundGap)
		if r.reads.waiting() {
			t.Error("reads still wait for a round")
		}
		inLoop(t, r, func() {
			if n := len(r.reads.rounds); n > roundBurst+1 {
				t.Errorf("100 reads have begun %d rounds", n)
			}
		})
	})
}

// Callers that give up and retry neither flood a leader that is late, nor pile up on a node that lags.
func TestRetriesOfReads(t *testing.T) {
	for name, answers := range map[string]bool{"the leader is late": false, "this node lags": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startMember(t, memdisk.New())
				inLoop(t, r, func() { r.step(message(pb.MsgHeartbeat, 2, 1)) })
				go r.Barrier(t.Context()) // this caller stays

				for range 1000 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
					if r.Barrier(ctx) == nil {
						t.Error("a read has ended before its index was applied")
					}
					cancel()
					inLoop(t, r, func() {
						r.step(message(pb.MsgHeartbeat, 2, 1))
						if answers {
							r.reads.confirm(r.readKey(r.reads.counter), r.applied+1)
						}
					})
				}

				inLoop(t, r, func() {
					if n := len(r.reads.rounds) + len(r.reads.ready); n > 120 {
						t.Errorf("1000 attempts have left %d rounds", n)
					}
				})
			})
		})
	}
}

// A late answer to a round of reads does not end reads that arrived after that round (S10).
func TestLateReadIndexAnswer(t *testing.T) { synctest.Test(t, lateAnswer) }

func lateAnswer(t *testing.T) {
	r := startMember(t, memdisk.New())
	inLoop(t, r, func() { r.step(message(pb.MsgHeartbeat, 2, 1)) })
	answer := func(key string) {
		m := message(pb.MsgReadIndexResp, 2, 1)
		m.Index = new(uint64(1))
		m.Entries = []*pb.Entry{{Data: []byte(key)}}
		inLoop(t, r, func() { r.step(m) })
	}
	// No time passes in this test, so no tick repeats a round.
	read := func() (done chan error, key string) {
		done = make(chan error, 1)
		go func() { done <- r.Barrier(t.Context()) }()
		synctest.Wait()
		inLoop(t, r, func() { key = lastRound(r) })
		return done, key
	}
	hasEnded := func(done chan error) bool {
		synctest.Wait()
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
			return true
		default:
			return false
		}
	}

	one, lost := read()
	inLoop(t, r, func() { r.reads.retryNow(); r.startReads() }) // as if it was lost
	var repeated string
	inLoop(t, r, func() { repeated = lastRound(r) })
	answer(repeated)
	if !hasEnded(one) {
		t.Fatal("the answer to the repeated round has not ended the first read")
	}

	two, key := read()
	answer(lost)
	answer(lost) // each attempt may be answered
	if hasEnded(two) {
		t.Fatal("the late answer to the first read has ended the second one")
	}

	answer(key)
	if !hasEnded(two) {
		t.Error("its own answer has not ended the second read")
	}
}

// The answer to any attempt of a round ends its reads.
func TestAnswerToAnyReadAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startMember(t, memdisk.New())
		inLoop(t, r, func() { r.step(message(pb.MsgHeartbeat, 2, 1)) })
		done := make(chan error, 1)
		go func() { done <- r.Barrier(t.Context()) }()
		var first string
		for attempts := 0; attempts < 3; {
			time.Sleep(timeouts.Tick)
			inLoop(t, r, func() {
				r.step(message(pb.MsgHeartbeat, 2, 1))
				if attempts = len(r.reads.rounds); attempts > 0 {
					first = r.reads.rounds[0].key
				}
			})
		}
		m := message(pb.MsgReadIndexResp, 2, 1)
		m.Index = new(uint64(1))
		m.Entries = []*pb.Entry{{Data: []byte(first)}}
		inLoop(t, r, func() { r.step(m) })
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// lastRound returns the context of the latest round of reads.
func lastRound(r *member) string { return r.reads.rounds[len(r.reads.rounds)-1].key }
