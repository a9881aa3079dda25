package late

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeoutFollowsDelay(t *testing.T) {
	const s = time.Second
	for name, tt := range map[string]struct {
		notices map[time.Duration]time.Duration // by the time of their arrival
		want    time.Duration
	}{
		"calm":                  {nil, 2 * s},
		"load begins meanwhile": {map[time.Duration]time.Duration{s: s / 4}, 4 * s},
		"load ends":             {map[time.Duration]time.Duration{s: 10 * s, 3*s - 1: 0}, 3 * s},
		"sender falls silent":   {map[time.Duration]time.Duration{s - 1: s}, s + reportLife + reportHops*s},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, began := NewMeter(nil), time.Now()
				for at, delay := range tt.notices {
					time.AfterFunc(at, func() { m.TakeNotice("bravo", delay) })
				}

				ctx, cancel := m.WithTimeout(t.Context(), 2*s, 8)
				defer cancel()
				child, cancelChild := context.WithCancel(ctx)
				defer cancelChild()

				<-child.Done()
				if took := time.Since(began); took != tt.want {
					t.Errorf("it has ended after %v, want %v", took, tt.want)
				}
				for _, err := range []error{ctx.Err(), child.Err(), context.Cause(child)} {
					if err != context.DeadlineExceeded {
						t.Errorf("it has ended with %v", err)
					}
				}
			})
		})
	}
}

func TestTimeoutIsCanceled(t *testing.T) {
	ctx, cancel := NewMeter(nil).WithTimeout(t.Context(), time.Hour, 1)
	cancel()
	if <-ctx.Done(); ctx.Err() != context.Canceled {
		t.Errorf("it has ended with %v", ctx.Err())
	}
}

func TestPairIgnoresThirdNode(t *testing.T) {
	m := NewMeter(nil)
	m.TakeNotice("bravo", Max)
	if busy, calm := m.With("bravo").Allow(0, 1), m.With("charlie").Allow(0, 1); busy != Max || calm != 0 {
		t.Errorf("the late node gets %v, the punctual one %v", busy, calm)
	}

	m.SetClusterSize(maxNoticed + 1)
	if got := m.With("charlie").Allow(0, 1); got != Max {
		t.Errorf("a node whose notice may be missing gets %v", got)
	}
}
