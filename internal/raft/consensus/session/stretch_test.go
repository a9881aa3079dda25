package session

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

func TestFit(t *testing.T) {
	for _, test := range []struct{ need, longest, want time.Duration }{
		{0, 60, 5}, {5, 60, 5}, {6, 60, 10}, {21, 60, 40}, {41, 60, 60}, {900, 60, 60}, {900, 7, 7}, {900, 0, 5},
	} {
		if got := fit(5, test.need, test.longest); got != test.want {
			t.Errorf("fit(5, %d, %d) = %d, want %d", test.need, test.longest, got, test.want)
		}
	}
}

// Whenever a leader is elected, the TTL in the log covers all that the holder may rely on. A change
// takes effect at any time before its result, and a failed one may have taken effect or not.
func TestStretchKeepsPromises(t *testing.T) {
	const short = 5 * time.Second
	for seed := range uint64(200) {
		chance := rand.New(rand.NewPCG(seed, 0))
		s, inLog, need := newStretch(short, 0), short, short
		var now, proposed, reliedOn time.Duration

		for range 2000 {
			now += time.Duration(chance.IntN(1000)) * time.Millisecond
			switch event := chance.IntN(100); {
			case event == 0:
				need = short << chance.IntN(4)
			case event < 10 && proposed != 0:
				inLog = proposed
			case event < 20 && proposed == inLog:
				s.endChange(proposed)
				proposed = 0
			case event < 22 && proposed != 0:
				s.endChange(0)
				proposed = 0
			default:
				s.need(need, now)
				proposed += s.beginChange(now)
				reliedOn = max(reliedOn, now+s.ask(now))
			}

			if reliedOn > now+inLog {
				t.Fatalf("seed %d: the holder relies on %v, and a new leader grants %v", seed, reliedOn-now, inLog)
			}
		}
	}
}

func TestStretchEnds(t *testing.T) {
	const short, long = 5 * time.Second, time.Minute
	s, changes := newStretch(long, 0), 0
	for now := time.Second; now <= timeouts.Calm+long; now += time.Second {
		s.need(short, now)
		if ttl := s.beginChange(now); ttl != 0 {
			s.endChange(ttl)
			changes++
		}
		if ttl := s.ask(now); (ttl == short) != (now >= timeouts.Calm) {
			t.Fatalf("after %v without a need, a renewal asks for %v", now, ttl)
		}
	}
	if s.committed != short || changes != 1 {
		t.Errorf("the TTL is %v after %d changes", s.committed, changes)
	}
}
