package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/net/httpstream"
)

func discardStream(_ context.Context, s *Stream) error {
	_, err := io.Copy(io.Discard, s)
	return err
}

func TestStreamRefusalsNameLimit(t *testing.T) {
	for concurrency, want := range map[int]string{2: "Concurrency is 2", 9: "Limits.Streams is 3"} {
		runVirtual(t, Config{Limits: Limits{Streams: 3}}, func(t *testing.T, h *harness) {
			err := h.HandleStream("in", discardStream, Concurrency(concurrency))
			for err == nil {
				_, err = h.OpenStream(t.Context(), h.Self().Name, "in")
			}
			if !errors.Is(err, ErrOverloaded) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

// TestStreamAsConn also has a limit for messages that is below the size of a chunk.
func TestStreamAsConn(t *testing.T) {
	runVirtual(t, Config{Limits: Limits{Message: 100}}, func(t *testing.T, h *harness) {
		_ = h.HandleStream("echo", func(_ context.Context, s *Stream) error {
			_, err := io.Copy(s, s)
			return err
		})
		var conn net.Conn
		conn, err := h.OpenStream(t.Context(), h.Self().Name, "echo")
		if err != nil {
			t.Fatal(err)
		}
		if conn.RemoteAddr().String() != h.Self().Name || conn.LocalAddr().Network() != "kith" {
			t.Errorf("from %v to %v", conn.LocalAddr(), conn.RemoteAddr())
		}

		conn.SetDeadline(time.Now().Add(time.Second))
		conn.Write(make([]byte, 1000))
		n, err := io.Copy(io.Discard, conn)
		if timeout, ok := err.(net.Error); n != 1000 || !ok || !timeout.Timeout() {
			t.Errorf("read %d bytes: %v", n, err)
		}
	})
}

func TestClientsOpenNoHTTPStreams(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		_ = h.HandleStream(httpstream.Subject, discardStream)
		client := h.config.Engine.(*fakeEngine).open(Remote{})
		for conn, want := range map[*fakeConn]kind{client: kindReset, h.accepted: kindCredit} {
			conn.deliver(kindOpen, 1, 0, httpstream.Subject)
			conn.deliver(kindRequest, 2, 0, httpstream.Subject) // as for a gateway
			synctest.Wait()
			if got := conn.kinds(t); !slices.Contains(got, want) || !slices.Contains(got, kindError) {
				t.Errorf("sent %v, want %v and an error", got, want)
			}
		}
	})
}

func TestHTTPWindowsShareBudget(t *testing.T) {
	runVirtual(t, Config{}, func(t *testing.T, h *harness) {
		_ = h.HandleStream(httpstream.Subject, discardStream)
		const others = httpGrowth - mebi
		h.grown.Store(others)

		var streams []*Stream
		for range 3 {
			s, err := h.OpenStream(t.Context(), h.Self().Name, httpstream.Subject)
			if err != nil {
				t.Fatal(err)
			}
			s.Write(make([]byte, mebi))
			streams = append(streams, s)
		}
		if synctest.Wait(); h.grown.Load() != httpGrowth {
			t.Errorf("the windows have grown by %d", h.grown.Load()-others)
		}

		streams[0].Close()
		streams[1].CloseWithError(io.ErrNoProgress)
		streams[2].CloseWrite()
		if synctest.Wait(); h.grown.Load() != others {
			t.Errorf("closed streams keep %d bytes", h.grown.Load()-others)
		}
	})
}
