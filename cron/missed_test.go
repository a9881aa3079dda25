package cron_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtype"
)

// TestMissedCalls stops the only node before the fire time 00:02:00.
func TestMissedCalls(t *testing.T) {
	const schedule = "*/2 * * * *"
	for _, tt := range []struct {
		name, schedule, back, calls string
		catchUp                     time.Duration
		reports                     int
	}{
		{"caught up", schedule, "00:02:10", "00:02:00*1", time.Hour, 0},
		{"too late", schedule, "00:02:10", "", time.Second, 1},
		{"only the latest", schedule, "00:04:10", "00:04:00*1", time.Hour, 1},
		{"another schedule", "0-58/2 * * * *", "00:02:10", "", time.Second, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var log process.Output
			options := []cron.Option{cron.Name("job"), cron.CatchUp(tt.catchUp), cron.Logger(slog.New(slog.NewTextHandler(&log, nil)))}
			s := &site{jobs: one(schedule, options...)}
			noticed := func() bool {
				return slices.ContainsFunc(s.Node("alpha").Status().Notices, func(f kithtype.Finding) bool { return f.Code == "job-missed" })
			}

			virtual(t, 1, s, func() {
				until("00:00:10")
				s.jobs = one(tt.schedule, options...)
				for range 2 { // the second restart neither repeats nor loses the report
					s.Leave("alpha")
					until(tt.back)
					s.join(s.Restart("alpha"))
					time.Sleep(25 * time.Second)

					if strings.Count(log.String(), "fire time missed") != tt.reports || noticed() != (tt.reports > 0) {
						s.t.Errorf("the notice is %v, and the log has: %s", noticed(), &log)
					}
				}
				s.want("after the outage", tt.calls)
				if findings := s.Node("alpha").Status().Findings; len(findings) > 0 {
					s.t.Errorf("the findings are %v", findings)
				}

				time.Sleep(90 * time.Second)
				if missed := s.status().Missed; noticed() || (missed.Minute() == 2) != (tt.reports > 0) {
					s.t.Errorf("after the next call, the notice is %v, and Missed is %v", noticed(), missed)
				}
			})
		})
	}
}
