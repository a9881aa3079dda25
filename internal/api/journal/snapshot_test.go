package journal

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/bubble"
)

func TestBucket(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const size = 1 << 20
		var b bucket
		taken := 0
		for range 6000 {
			if time.Sleep(10 * time.Millisecond); b.take(size, idleRate, idleBurst) {
				taken += size
			}
		}

		if want := 60*idleRate + idleBurst; taken < want-size || taken > want+size {
			t.Errorf("%d bytes in a minute, want about %d", taken, want)
		}
	})
}
