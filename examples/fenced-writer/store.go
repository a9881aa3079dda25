package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/lock"
)

// tokenHeader contains the fencing token of a request.
const tokenHeader = "Fencing-Token"

// store serves a value over HTTP. It refuses requests whose token is lower than the highest token
// that it has seen.
type store struct {
	path string

	// mu makes checking a token and writing atomic. Otherwise a write could overwrite a later
	// holder's write.
	mu    sync.Mutex
	fence *lock.Fence
	saved record
}

// record is the content of the file. It includes the highest token, so that a restarted store
// still refuses lower ones.
type record struct {
	Token uint64 `json:"token"`
	Value string `json:"value"`
}

func openStore(path string) (*store, error) {
	s := &store{path: path}
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &s.saved)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	s.fence = lock.NewFence(s.saved.Token)
	return s, nil
}

// ServeHTTP answers GET and PUT.
func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, _ := strconv.ParseUint(r.Header.Get(tokenHeader), 10, 64) // 0 without a token, which Check refuses
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.fence.Check(token); err != nil {
		http.Error(w, err.Error(), http.StatusPreconditionFailed)
		return
	}
	next := record{token, s.saved.Value}
	if r.Method == http.MethodPut {
		next.Value = string(body)
	}
	if err := s.save(next); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	io.WriteString(w, s.saved.Value)
}

// save replaces the file atomically, if the record has changed.
func (s *store) save(next record) error {
	if next == s.saved {
		return nil
	}
	text, err := json.Marshal(next)
	if err != nil {
		return err
	}
	f, err := os.Create(s.path + ".new")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), s.path)
	}
	if err == nil {
		s.saved = next
	}
	return err
}

// serveStore runs the store until ctx ends.
func serveStore(ctx context.Context, addr, path string) error {
	s, err := openStore(path)
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	fmt.Printf("the store is at http://%s\n", ln.Addr())
	server := &http.Server{Handler: s, ReadHeaderTimeout: 10 * time.Second}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// client sends requests to the store.
type client struct{ url string }

// errStale means that the store has refused a token.
var errStale = errors.New("stale token")

// send sends a request with a token and returns the store's value.
func (c client) send(ctx context.Context, method string, token uint64, value string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, c.url, strings.NewReader(value))
	if err != nil {
		return "", err
	}
	r.Header.Set(tokenHeader, strconv.FormatUint(token, 10))
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return "", err
	case resp.StatusCode == http.StatusPreconditionFailed:
		return "", fmt.Errorf("%w: %s", errStale, strings.TrimSpace(string(body)))
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("%s %s: %s: %s", method, c.url, resp.Status, body)
	}
	return string(body), nil
}
