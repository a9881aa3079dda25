package feed

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSnapshotsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := NewTurns()
		take := func(limit time.Duration) *Turn {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			turn, _ := turns.Await(ctx, nil)
			return turn
		}

		first, second := take(time.Millisecond), take(time.Millisecond)
		for range 10 {
			if take(sliceTime/2) != nil {
				t.Fatal("a third transfer began while two made progress")
			}
			first.Progress(sliceBytes)
			second.Progress(sliceBytes)
		}

		first.End()
		third := take(time.Millisecond)
		time.Sleep(sliceTime / 2)
		second.Progress(sliceBytes / 4)
		third.Progress(sliceBytes)
		if fourth := take(sliceTime/2 + time.Millisecond); third == nil || fourth == nil {
			t.Errorf("after one has ended and one is slow: %v, %v", third, fourth)
		}
	})
}
