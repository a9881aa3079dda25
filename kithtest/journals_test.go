package kithtest_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
)

// errorLog collects the errors of a test.
type errorLog struct {
	testing.TB
	text string
}

func (l *errorLog) Errorf(format string, args ...any) { l.text += fmt.Sprintf(format, args...) }

func TestCheckJournalsOnLoopback(t *testing.T) {
	long.Test(t)
	log := &errorLog{TB: t}
	c := kithtest.Start(log, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)})
	set, calls := c.Node("alpha").Shards("tickets", 1), 0

	var worker sync.WaitGroup
	t.Cleanup(worker.Wait)
	worker.Go(func() {
		set.Run(t.Context(), func(ctx context.Context, s *shard.Shard) error {
			m, err := shard.OpenMachine(ctx, s, func(*int, int) int { calls++; return calls })
			if err != nil {
				return err
			}
			return m.Serve(nil)
		})
	})

	for want := 1; want <= 6; want++ {
		if got, err := shard.Do[int](t.Context(), set, "", 0); got != want || err != nil {
			t.Fatalf("event %d is call %d; error %v", want, got, err)
		}
	}
	if c.CheckJournals(); !strings.Contains(log.text, `"tickets": shard 0: a replay differs at result`) {
		t.Errorf("got the errors %q", log.text)
	}
}
