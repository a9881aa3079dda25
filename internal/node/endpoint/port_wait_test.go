package endpoint

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/net/link"
)

func TestPortWait(t *testing.T) {
	const own, a, b, balancer = "10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000", "10.0.0.9:7000"
	for name, tt := range map[string]struct {
		seeds, members []string
		waited         time.Duration
		over           bool
	}{
		"no seed":                     {[]string{a, b}, []string{a, b}, 0, true},
		"no seed, beside the only":    {[]string{a}, []string{a}, 0, true},
		"seed at first":               {[]string{own, a, b}, []string{a, b}, 0, false},
		"seed later":                  {[]string{own, a, b}, []string{a, b}, seedPatience, true},
		"one of the last two seeds":   {[]string{own, a, b}, []string{a, a}, time.Hour, false},
		"behind a balancer, at first": {[]string{balancer}, []string{a, b}, 0, false},
		"behind a balancer, later":    {[]string{balancer}, []string{a, b}, seedPatience, true},
	} {
		w := newPortWait(&Config{Network: link.System{}, Log: slog.New(slog.DiscardHandler)}, tt.seeds)
		w.began = w.began.Add(-tt.waited)
		for _, addr := range tt.members {
			member := link.Identity{Name: addr, Addr: netip.MustParseAddrPort(addr)}
			if tt.seeds[0] == balancer {
				addr = balancer
			}
			w.note(t.Context(), addr, attempt{occupied: own, answer: answer{member: member}})
		}
		if w.isOver() != tt.over {
			t.Errorf("%s: the wait is over: %v", name, w.isOver())
		}
	}
}
