package doctor

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestDiskWatchKeepsLastReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		readings := make(chan int64, 2) // afterwards the disk hangs
		readings <- 900
		readings <- 100
		defer close(readings)

		var w diskWatch
		if got := w.free(); got != -1 {
			t.Errorf("before the first reading: %d", got)
		}

		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, func() {
			defer cancel()
			if got := w.free(); got != 100 {
				t.Errorf("%d bytes, want 100", got)
			}
		})
		w.run(ctx, func() (int64, bool) { return <-readings, true })
	})
}
