package openstack

import (
	"context"
	"io"
	"sync"
	"time"
)

// silentError says that a service has neither sent nor accepted data for this long.
type silentError time.Duration

func (e silentError) Error() string { return "no reply for " + time.Duration(e).String() }

// stallTimer cancels a request that makes no progress. It runs only while the request waits for the
// service, so a slow caller does not trigger it. It is safe for concurrent use.
type stallTimer struct {
	cancel context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer // nil while stopped
	ended bool
}

// start cancels the request with a silentError after limit, unless stop or end is called first.
func (s *stallTimer) start(limit time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.timer == nil && !s.ended {
		s.timer = time.AfterFunc(limit, func() { s.cancel(silentError(limit)) })
	}
}

func (s *stallTimer) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}

// end stops the timer permanently.
func (s *stallTimer) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()

	s.stop()
}

// stalled returns the silentError that ended ctx, or else err.
func stalled(ctx context.Context, err error) error {
	if silent, ok := context.Cause(ctx).(silentError); ok {
		return silent
	}
	return err
}

// requestBody reports the progress of a request's body, and limits the time between two reads.
// After the last byte there is no limit: the reply to an upload may take any time.
type requestBody struct {
	io.ReadCloser
	length int64 // 0 or less if unknown
	sent   int64
	report func(int64) // may be nil
	timer  *stallTimer
}

func (b *requestBody) Read(p []byte) (int, error) {
	b.timer.stop()
	n, err := b.ReadCloser.Read(p)
	b.sent += int64(n)

	if b.report != nil {
		b.report(b.sent)
	}
	if err == nil && b.sent != b.length {
		b.timer.start(patience)
	}
	return n, err
}

// replyBody limits the time of each read from a reply. Close ends the context of the request.
type replyBody struct {
	io.ReadCloser
	ctx   context.Context
	limit time.Duration
	timer *stallTimer
}

func (b *replyBody) Read(p []byte) (int, error) {
	b.timer.start(b.limit)
	n, err := b.ReadCloser.Read(p)
	b.timer.stop()

	if err != nil && err != io.EOF {
		err = stalled(b.ctx, err)
	}
	return n, err
}

func (b *replyBody) Close() error {
	defer b.timer.cancel(nil)
	return b.ReadCloser.Close()
}
