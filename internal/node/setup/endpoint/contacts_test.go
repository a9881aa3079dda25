package endpoint

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// slowWriter delays the goroutine that logs.
type slowWriter struct{}

func (slowWriter) Write(p []byte) (int, error) {
	time.Sleep(10 * time.Millisecond)
	return len(p), nil
}

// A member receives the request and answers while the search is occupied with another contact. The
// search must not wait for that answer again.
func TestSearchDoesNotAwaitPastAnswer(t *testing.T) {
	const member, other = "10.0.0.1:8000", "10.0.0.2:8000"

	for range 20 { // select chooses at random
		synctest.Test(t, func(t *testing.T) {
			otherFailed, asked := make(chan struct{}, 100), false
			s := search{contacts: []string{member, other}, log: slog.New(slog.NewTextHandler(slowWriter{}, nil))}
			s.ask = func(_ context.Context, addr string, connected func()) attempt {
				switch {
				case addr == other:
					otherFailed <- struct{}{}
					return attempt{verdict: absent, err: errors.New("no route")}
				case asked:
					return attempt{verdict: accepted}
				}
				asked = true
				<-otherFailed
				time.Sleep(time.Millisecond)
				connected()
				return attempt{verdict: busy, err: errors.New("no leader")}
			}

			start := time.Now()
			if _, err := s.run(t.Context()); err != nil || time.Since(start) >= answerDelay {
				t.Fatalf("the search has ended after %v: %v", time.Since(start), err)
			}
		})
	}
}
