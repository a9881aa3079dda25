package gossip

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/membership"
)

func TestObserverReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		report, events := NewObserverReport(), timeline.New("alpha", time.Now)
		add := func(kind membership.ChangeKind, i int) {
			report.Add(membership.Change{Kind: kind, Member: membership.Member{Name: fmt.Sprint("o", i)}})
			time.Sleep(100 * time.Millisecond)
		}

		go func() {
			for i := range 100 {
				add(membership.Joined, i)
			}
			add(membership.Failed, 7)
			add(membership.Forgotten, 7)

			time.Sleep(time.Hour)
			add(membership.Left, 8)
		}()

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		report.Run(ctx, events, slog.New(slog.NewTextHandler(&log, nil)))

		var got []string
		for _, e := range events.Since(time.Time{}) {
			got = append(got, e.Text)
		}
		want := "observers: 100 joined (o0, o1, o2, …), 1 failed (o7)\nobservers: 1 left (o8)"
		if strings.Join(got, "\n") != want || strings.Count(log.String(), "\n") != 2 {
			t.Errorf("events %q, log:\n%s", got, &log)
		}
	})
}
