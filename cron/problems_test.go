package cron_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/cron"
)

// wantFinding checks that the findings of alpha contain text or, if that is "", name no job.
func (s *site) wantFinding(text string) {
	s.t.Helper()
	got := fmt.Sprintf("%#v", s.Node("alpha").Status().Findings)
	if !strings.Contains(got, text) || text == "" && strings.Contains(got, "job") {
		s.t.Errorf("the findings are %s, want %q", got, text)
	}
}

func TestClockThatWasAheadIsReported(t *testing.T) {
	s := &site{jobs: one("* * * * *")}
	virtual(t, 1, s, func() {
		until("00:00:30")
		s.SetWallClock("alpha", 4*time.Minute)
		until("00:01:30")
		s.SetWallClock("alpha", 0)
		until("00:02:30")
		s.wantFinding("makes no call until 2000-01-01T00:06:00Z")

		until("00:06:30")
		s.want("when the clock has caught up", "00:05:00*1 00:06:00*1")
		s.wantFinding("")
	})
}

func TestOverdueJobIsReported(t *testing.T) {
	s := &site{jobs: one("* * * * *", cron.Delay(10*time.Minute))}
	virtual(t, 1, s, func() {
		until("00:00:50")
		s.wantFinding("")
		s.schedules[0].Stop()
		until("00:03:30")
		s.wantFinding("job-overdue")

		s.Node("alpha").Unhandle("tick")
		s.join(s.Node("alpha"))
		until("00:03:55")
		s.wantFinding("")
		s.Node("alpha").Unhandle("tick")
		until("00:04:55")
		s.wantFinding("job-fails")
	})
}
