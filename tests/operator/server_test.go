package operator_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/peers"
)

// syncInterval is how often nodes ask the server.
const syncInterval = time.Minute

// listServer is the server behind $PEERS_SYNC_URL. It answers at once, without a network.
type listServer struct {
	list   atomic.Pointer[peers.Peers] // not changed once it is stored
	former []*peers.Peers              // belongs to the operator

	mu       sync.Mutex // guards the fields below
	requests int
	wrong    *peers.Peers
	turns    int // answers that are wrong and right in turns, the last one wrong
}

func startListServer(t *testing.T) *listServer {
	t.Setenv("PEERS_SYNC_URL", "https://peers.invalid")
	t.Setenv("PEERS_SYNC_APIKEY", "test")
	return &listServer{}
}

// RoundTrip implements http.RoundTripper.
func (s *listServer) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if err := json.NewEncoder(w).Encode(s.answer()); err != nil {
		return nil, err
	}

	response := w.Result()
	response.Request = r
	return response, nil
}

// answer returns the next answer, with a stamp of its own.
func (s *listServer) answer() *peers.Peers {
	s.mu.Lock()
	defer s.mu.Unlock()

	list := s.list.Load()
	if s.turns%2 == 1 {
		list = s.wrong
	}
	s.requests, s.turns = s.requests+1, max(s.turns-1, 0)
	return &peers.Peers{Info: map[string]any{"request": s.requests}, Peers: list.Peers}
}

// misanswer makes every other answer the wrong list, count times.
func (s *listServer) misanswer(wrong *peers.Peers, count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrong, s.turns = wrong, 2*count-1
}

func (s *listServer) wrongLeft() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return (s.turns + 1) / 2
}
