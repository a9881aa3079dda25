package provider

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

// Stop closes a stream without a client, and one whose client does not read. It waits for the others.
func TestStopWithStreams(t *testing.T) {
	long.Test(t)
	dir, err := os.MkdirTemp("", "provider") // sockets need short names
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	config, err := newConfig(t, fullConfig, "--socket_dir", dir)
	if err != nil {
		t.Fatal(err)
	}
	server, err := NewServer(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}

	const size = 4 << 20 // more than a socket holds
	offer := func(src io.Reader) string {
		stream, err := server.Tracker().NewStreamUnix(dir, io.NopCloser(src))
		if err != nil {
			t.Fatal(err)
		}
		return stream.Path
	}
	connect := func() net.Conn {
		conn, err := net.Dial("unix", offer(strings.NewReader(strings.Repeat("x", size))))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	unread, late := offer(strings.NewReader("data")), connect()
	connect()

	stopped := make(chan struct{})
	go func() {
		server.Stop()
		close(stopped)
	}()

	limit := time.After(30 * time.Second) // an offer lasts a minute by itself
	for _, err := os.Stat(unread); err == nil; _, err = os.Stat(unread) {
		select {
		case <-limit:
			t.Fatal("the stream without a client is still offered")
		case <-time.After(10 * time.Millisecond):
		}
	}
	if n, err := io.Copy(io.Discard, late); n != size || err != nil {
		t.Errorf("a client has read %d bytes, %v", n, err)
	}

	select {
	case <-stopped:
	case <-limit:
		t.Fatal("Stop waits for a client that does not read")
	}
}
