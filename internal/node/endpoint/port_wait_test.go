package endpoint

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/net/link"
)

func TestPortWait(t *testing.T) {
	const own, a, b, balancer = "10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000", "10.0.0.9:7000"
	for name, tt := range map[string]struct {
		seeds        []string // only the first answers, as member a
		waited, left time.Duration
		over         bool
	}{
		"no seed":                     {[]string{a, b}, 0, time.Hour, true},
		"seed at first":               {[]string{a, b, own}, 0, time.Hour, false},
		"seed later":                  {[]string{a, b, own}, seedPatience, time.Hour, true},
		"seed near its deadline":      {[]string{a, b, own}, 0, startReserve / 2, true},
		"behind a balancer, at first": {[]string{balancer}, 0, time.Hour, false},
		"behind a balancer, later":    {[]string{balancer}, seedPatience, time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tt.left)
			defer cancel()
			w := newPortWait(&Config{Network: link.System{}, Log: slog.New(slog.DiscardHandler)}, tt.seeds)
			w.began = w.began.Add(-tt.waited)

			member := link.Identity{Name: "a", Addr: netip.MustParseAddrPort(a)}
			w.note(ctx, tt.seeds[0], attempt{occupied: own, answer: answer{member: member}})
			if w.isOver() != tt.over {
				t.Errorf("the wait is over: %v", w.isOver())
			}
		})
	}
}
