package acomm

import (
	"maps"
	"sync"
	"time"
)

// MultiRequest collects the responses of several requests. It is safe for concurrent use. It must be created with
// NewMultiRequest.
type MultiRequest struct {
	tracker *Tracker
	timeout time.Duration
	open    sync.WaitGroup // requests without a response

	mu        sync.Mutex
	responses map[string]*Response
}

// NewMultiRequest returns a MultiRequest that tracks its requests with the given tracker and
// timeout.
func NewMultiRequest(tracker *Tracker, timeout time.Duration) *MultiRequest {
	return &MultiRequest{tracker: tracker, timeout: timeout, responses: make(map[string]*Response)}
}

// AddRequest tracks a request, which the caller sends afterwards. The request's own handlers are
// still called. Do not call AddRequest while Responses is running.
func (m *MultiRequest) AddRequest(name string, req *Request) error {
	m.open.Add(1)
	err := m.tracker.track(req, m.timeout, func(resp *Response) {
		defer m.open.Done()
		req.HandleResponse(resp)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.responses[name] = resp
	})
	if err != nil {
		m.open.Done()
	}
	return err
}

// RemoveRequest removes a request that could not be sent.
func (m *MultiRequest) RemoveRequest(req *Request) {
	if m.tracker.RemoveRequest(req) {
		m.open.Done()
	}
}

// Responses blocks until every request has a response or has timed out, and returns the responses by the names given to
// AddRequest.
func (m *MultiRequest) Responses() map[string]*Response {
	m.open.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.responses)
}
