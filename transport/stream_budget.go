package transport

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/kith-go/kith/internal/net/httpstream"
)

// Package forward opens many streams, and most are idle. So these streams do not count towards
// Limits.Streams, and begin with a small window. While a stream's reader is fast, its window grows up
// to Limits.StreamWindow. All these windows together grow by at most httpGrowth.
const (
	firstHTTPWindow = 32 << 10
	httpGrowth      = 64 * mebi
	// A reader counts as fast if it reads half of its window within fastReader.
	fastReader = 500 * time.Millisecond
)

func (s *Stream) carriesHTTP() bool { return s.request.Subject == httpstream.Subject }

func (s *Stream) firstWindow() int {
	window := s.conn.m.config.Limits.StreamWindow
	if s.carriesHTTP() {
		return min(window, firstHTTPWindow)
	}
	return window
}

// register adds the stream to its connection.
func (s *Stream) register() error {
	if s.carriesHTTP() {
		return s.conn.httpStreams.add(s.id, s, math.MaxInt)
	}

	err := s.conn.streams.add(s.id, s, s.conn.m.config.Limits.Streams)
	if errors.Is(err, ErrOverloaded) {
		return notDone(ErrOverloaded, "%s", s.conn.m.tooManyStreams())
	}
	return err
}

func (m *Messenger) tooManyStreams() string {
	return fmt.Sprintf("too many streams on this connection (Limits.Streams is %d on %s)", m.config.Limits.Streams, m.self.Name)
}

// unregisterLocked undoes register, and gives the window's growth back to the budget.
func (s *Stream) unregisterLocked() {
	if !s.carriesHTTP() {
		s.conn.streams.remove(s.id)
		return
	}

	s.conn.httpStreams.remove(s.id)
	s.conn.m.grown.Add(int64(s.firstWindow() - s.window))
	s.window = s.firstWindow()
}

// growLocked doubles the window if it may, and returns the increase. Call it for each grant.
func (s *Stream) growLocked() int {
	m, previous := s.conn.m, s.granted
	s.granted = m.uptime()

	more := min(s.window, m.config.Limits.StreamWindow-s.window)
	if more == 0 || s.granted-previous > fastReader {
		return 0
	}
	if m.grown.Add(int64(more)) > httpGrowth {
		m.grown.Add(-int64(more))
		return 0
	}

	s.window += more
	return more
}
