package store

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// Problem is a temporary reason why this node cannot write, such as a full disk. It is safe for
// concurrent use.
type Problem struct {
	text atomic.Pointer[string]
}

// String returns "" if there is no problem.
func (p *Problem) String() string {
	if text := p.text.Load(); text != nil {
		return *text
	}
	return ""
}

// Set describes the problem, as fmt.Sprintf does.
func (p *Problem) Set(format string, args ...any) {
	p.text.Store(new(fmt.Sprintf(format, args...)))
}

// Clear ends the problem.
func (p *Problem) Clear() { p.text.Store(nil) }

const (
	// After a temporary failure, the store retries quickRetries times with a short pause, and then
	// with a long pause. The pause is short at first because another program that keeps filling the
	// disk leaves free space only for milliseconds.
	quickPause   = 5 * time.Millisecond
	quickRetries = 100
	longPause    = 250 * time.Millisecond
)

// waitForDisk is called by the log when it cannot write for the time being. It returns true if the
// log should try again, and false if the context ends. While the store opens it gives up after
// quickRetries: the caller of Open tries again.
func (s *Store) waitForDisk(err error) bool {
	if s.retries == 0 {
		s.cfg.Log.Error("cannot write to the log, retrying", "error", err)
		s.cfg.Timeline.Add(timeline.Event{
			Kind:  timeline.Disk,
			Text:  "it cannot write to its log, and tries again",
			Cause: err.Error(),
		})
	}
	s.shortage.Set("cannot write to the log, retrying: %v", err)

	pause := quickPause
	if s.retries++; s.retries > quickRetries {
		if pause = longPause; !s.opened {
			return false
		}
	}
	return wakeup.Sleep(s.ctx, pause)
}

func (s *Store) endShortage() {
	s.retries = 0
	s.shortage.Clear()
}

// Shortage says what the store lacks to write its log, "" if nothing. It is safe for concurrent use.
func (s *Store) Shortage() string { return s.shortage.String() }
