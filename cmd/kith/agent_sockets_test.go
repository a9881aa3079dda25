package main

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestAgentWithSockets: an agent serves the protocol of acomm, also after it was killed and has left its sockets.
func TestAgentWithSockets(t *testing.T) {
	needSignals(t)
	dir, err := os.MkdirTemp("", "kith") // sockets need short names
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	const request = `{"id":"1","task":"Missing","responsehook":{"Scheme":"unix","Path":"/none"},"args":null}`
	ask := func() string {
		conn, err := net.Dial("unix", dir+"/coordinator/solo.sock")
		if err != nil {
			return ""
		}
		defer conn.Close()
		_, _ = conn.Write(append([]byte{0, 0, 0, byte(len(request))}, request...))
		reply := make([]byte, 1024)
		n, _ := conn.Read(reply)
		return string(reply[:n])
	}
	for _, end := range []os.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		p := launch(t, t.TempDir(), "agent", "--json", "--http", "127.0.0.1:0", "--name", "solo", "--socket-dir", dir, "--socket-http", "127.0.0.1:0")
		p.ready(t)
		wait.Until(t, "the coordinator answers", func() bool { return strings.Contains(ask(), "no providers available for task") })
		p.signal(t, end)
		if code := p.wait(t); end == syscall.SIGTERM && code != exitOK {
			t.Errorf("after SIGTERM the code is %d", code)
		}
	}
	if _, err := os.Lstat(dir + "/coordinator/solo.sock"); err == nil {
		t.Error("the agent has left its socket")
	}

	// The failure also ends the agent's other services.
	p := launch(t, t.TempDir(), "agent", "--http", "127.0.0.1:0", "--name", "solo", "--socket-dir", "/dev/null", "--tie-breaker")
	if code := p.wait(t); code != exitFailed || !strings.Contains(p.err.String(), "kith: --socket-dir: ") {
		t.Errorf("without a directory: code %d, %s", code, p.err)
	}
}
