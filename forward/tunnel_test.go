package forward_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/kith-go/kith/tests/sim"
)

// lazyWriter holds the status back until a flush, as gin does.
type lazyWriter struct {
	oldWriter
	status int
}

func (w *lazyWriter) WriteHeader(status int) { w.status = status }
func (w *lazyWriter) Flush()                 { w.oldWriter.WriteHeader(w.status); w.oldWriter.Flush() }

func TestUpgradeBehindLazyWriter(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		lazy := recovering(func(w http.ResponseWriter) http.ResponseWriter {
			return &lazyWriter{oldWriter: oldWriter{sealedWriter{w}, w.(http.Hijacker)}}
		})
		s.outer = func(next http.Handler) http.Handler { return lazy(wrapsOnRequest(next)) }
		s.listen(entries...)
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			var conn net.Conn
			if r.URL.Path == "/own-head" {
				w.WriteHeader(http.StatusSwitchingProtocols) // only for the access log
				conn = upgrade(w, r)
			} else {
				w.Header().Set("Connection", "Upgrade")
				w.Header().Set("Upgrade", "test")
				w.WriteHeader(http.StatusSwitchingProtocols)
				conn, _, _ = w.(http.Hijacker).Hijack()
			}
			io.WriteString(conn, "hello")
			conn.Close()
		})

		for _, name := range entries {
			for _, path := range []string{"/", "/?wrapped", "/own-head"} {
				if got := describe(s.client.Get(s.url(name, path))); got != "101 hello" {
					t.Errorf("%s at %s: %q", path, name, got)
				}
			}
		}
	})
}

// pipeWriter is a writer whose connection has no buffer.
type pipeWriter struct {
	http.ResponseWriter
	conn net.Conn
}

func (w pipeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.conn, bufio.NewReadWriter(bufio.NewReader(w.conn), nil), nil
}

func TestTunnelToClientThatDoesNotRead(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		const size = 3000
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			conn, _, _ := w.(http.Hijacker).Hijack()
			defer conn.Close()
			switch r.URL.Path {
			case "/finished":
				conn.Write(make([]byte, size))
				return
			case "/timed-out":
				conn.SetWriteDeadline(time.Now().Add(time.Second))
			case "/closed":
				time.AfterFunc(time.Second, func() { conn.Close() })
			case "/killed":
				s.wg.Go(func() { time.Sleep(time.Second); s.Kill("alpha") })
			}
			io.Copy(conn, new(endless))
		})
		connect := func(path string, client func(net.Conn)) {
			near, far := net.Pipe()
			defer time.AfterFunc(5*time.Minute, func() { far.Close() }).Stop()
			s.wg.Go(func() { client(far) })
			s.front(s.Node("charlie")).ServeHTTP(pipeWriter{httptest.NewRecorder(), near}, httptest.NewRequest("GET", path, nil))
		}

		connect("/finished", func(slow net.Conn) {
			for _, part := range []int64{size / 2, size / 2} {
				time.Sleep(20 * time.Second)
				if _, err := io.CopyN(io.Discard, slow, part); err != nil {
					t.Error("a slow client has lost the end:", err)
				}
			}
		})

		sim.TakesAtMost(t, 31*time.Second, "/finished", func() { connect("/finished", func(net.Conn) {}) })
		for _, path := range []string{"/timed-out", "/closed", "/killed"} {
			sim.TakesAtMost(t, 3*time.Second, path, func() { connect(path, func(net.Conn) {}) })
		}
	})
}
