// Package notify receives the messages that a process sends to systemd.
package notify

import (
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// Socket stands in for systemd. It is safe for concurrent use.
type Socket struct {
	// Output has the lines of all messages so far.
	process.Output
	path string
}

// Listen opens a socket until the end of the test. It skips the test on a system without such sockets.
func Listen(t testing.TB) *Socket {
	t.Helper()
	dir, err := os.MkdirTemp("", "kith") // sockets need short names
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	s := &Socket{path: filepath.Join(dir, "notify")}
	conn, err := net.ListenPacket("unixgram", s.path)
	if err != nil {
		t.Skip(err)
	}

	var reading sync.WaitGroup
	reading.Go(func() {
		for message := make([]byte, 4096); ; {
			n, _, err := conn.ReadFrom(message)
			if err != nil {
				return
			}
			s.Write(append(message[:n:n], '\n'))
		}
	})
	t.Cleanup(func() {
		conn.Close()
		reading.Wait()
	})
	return s
}

// Env returns the variable that leads a process to the socket.
func (s *Socket) Env() string { return "NOTIFY_SOCKET=" + s.path }

// Await blocks until a message has contained the text, and ends the test if none does.
func (s *Socket) Await(t testing.TB, text string) {
	t.Helper()
	if !wait.Within(wait.Patience, func() bool { return s.Contains(text) }) {
		t.Fatalf("systemd has not received %q, but:\n%s", text, s)
	}
}
