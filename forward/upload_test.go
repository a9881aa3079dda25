package forward_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/tests/sim"
)

// exclusive is the body and the writer of a middleware that cannot have both in use at once.
type exclusive struct {
	http.ResponseWriter
	io.ReadCloser
	t       *testing.T
	reading atomic.Bool
}

func (e *exclusive) Read(p []byte) (int, error) {
	e.reading.Store(true)
	defer e.reading.Store(false)
	return e.ReadCloser.Read(p)
}

func (e *exclusive) check() {
	if e.reading.Load() {
		e.t.Error("the writer is used during a read of the body")
	}
}

func (e *exclusive) Header() http.Header         { e.check(); return e.ResponseWriter.Header() }
func (e *exclusive) Write(p []byte) (int, error) { e.check(); return e.ResponseWriter.Write(p) }
func (e *exclusive) Unwrap() http.ResponseWriter { return e.ResponseWriter }

// TestWrappedBodyIsNotReadBesideReply: http.MaxBytesReader changes the reply's headers during a read.
func TestWrappedBodyIsNotReadBesideReply(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		const limit = 100_000
		s.outer = func(next http.Handler) http.Handler {
			return http.MaxBytesHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				e := &exclusive{ResponseWriter: w, ReadCloser: r.Body, t: t}
				defer e.check()
				r.Body = e
				next.ServeHTTP(e, r)
			}), limit)
		}
		s.listen("charlie")
		s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			control := http.NewResponseController(w)
			switch r.URL.Path {
			case "/unread":
				time.Sleep(time.Second)
				return
			case "/duplex":
				io.CopyN(w, r.Body, 2)
				control.Flush()
			case "/socket":
				upgrade(w, r).Close()
				return
			case "/impatient":
				control.SetReadDeadline(time.Now().Add(time.Second))
			case "/killed":
				s.wg.Go(func() { time.Sleep(time.Second); s.Kill("alpha") })
			}

			n, err := io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, n, errors.Is(err, os.ErrDeadlineExceeded), err)
		})

		for _, c := range []struct {
			path string
			rest int // bytes that follow the first two after a pause
			want string
		}{
			{"/", limit - 2, "200 100000 false <nil>"},
			{"/", limit, "200 100000 false http: request body too large"},
			{"/unread", 1, "200"},
			{"/duplex", 3, "200 ab3 false <nil>"},
			{"/socket", 1, "101"},
			{"/impatient", 1, "200 2 true"},
			{"/killed", 1, "504 unknown"},
		} {
			body, upload := io.Pipe()
			s.wg.Go(func() {
				defer upload.Close()
				io.WriteString(upload, "ab")
				time.Sleep(4 * time.Second)
				upload.Write(make([]byte, c.rest))
			})
			if got := describe(s.client.Post("http://"+s.Addr("charlie").String()+c.path, "", body)); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: got %q, want %q", c.path, got, c.want)
			}
		}
	})
}

// TestPlainBodyIsReadAhead: only wrapped bodies cost a round trip for each read.
func TestPlainBodyIsReadAhead(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.listen("charlie")
		s.serve("alpha", func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) })

		reply := sim.NoError(s.open(s.ctx, "charlie", "/"))
		if reply.Body.Close(); reply.Close {
			t.Error("the body was unread when the reply began")
		}
	})
}

// TestHTTP2BodyIsReadAhead: the server's own body is known by the name of its type.
func TestHTTP2BodyIsReadAhead(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.useHTTP2()
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				next.ServeHTTP(w, r)
				rest, _ := io.ReadAll(r.Body)
				fmt.Fprintf(w, "%s, unread: %q", r.Proto, rest)
			})
		}
		s.listen("charlie")
		s.serve("alpha", func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) })
		s.expect("charlie", "/", `200 HTTP/2.0, unread: ""`)
	})
}
