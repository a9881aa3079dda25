package ratelimit_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/ratelimit"
)

func BenchmarkRefusal(b *testing.B) {
	c := kithtest.Start(b, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)})
	l, err := ratelimit.New(c.Node("alpha"), "flood", ratelimit.Limit{Calls: 1, Per: time.Hour})
	if err != nil {
		b.Fatal(err)
	}
	ctx := b.Context()
	if _, err := l.Allow(ctx, "192.0.2.1"); err != nil {
		b.Fatal(err)
	}

	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if r, err := l.Allow(ctx, "192.0.2.1"); r.Allowed || err != nil {
				b.Errorf("got %+v, %v", r, err)
				return
			}
		}
	})
}
