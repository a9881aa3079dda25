package forward_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"time"
)

// wrapsOnRequest is middleware that wraps the body if the request has a query, and may hide the connection.
func wrapsOnRequest(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "" {
			r = r.Clone(r.Context())
			r.Body = struct{ io.ReadCloser }{r.Body}
		}
		if r.URL.RawQuery == "sealed" {
			w = sealedWriter{w}
		}
		next.ServeHTTP(w, r)
	})
}

// TestCloseEndsRead does what grpc-go does at the end of a call.
func TestCloseEndsRead(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.useHTTP2()
		s.outer = wrapsOnRequest
		s.serveAllWays(func(w http.ResponseWriter, r *http.Request) {
			time.AfterFunc(time.Second, func() { r.Body.Close() })
			_, err := io.ReadAll(r.Body)
			fmt.Fprint(w, err != nil, os.IsTimeout(err), r.Context().Err())
		})

		s.client.Timeout = 5 * time.Second
		for _, path := range []string{"/", "/?wrapped", "/?sealed"} {
			s.compare("200 true false <nil>", func(node string) string {
				body, _ := io.Pipe()
				return describe(s.client.Post(s.url(node, path), "", body))
			})
		}
	})
}

func TestReadDeadlines(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.outer = wrapsOnRequest
		s.server = func(server *http.Server) { server.ReadTimeout = 3 * time.Second }
		s.serveAllWays(func(w http.ResponseWriter, r *http.Request) {
			if limit, err := time.ParseDuration(r.URL.Path[1:]); err == nil {
				http.NewResponseController(w).SetReadDeadline(time.Now().Add(limit))
			}
			body, err := io.ReadAll(r.Body)
			time.Sleep(3 * time.Second)
			fmt.Fprintf(w, "%q timeout=%v canceled=%v", body, errors.Is(err, os.ErrDeadlineExceeded) && os.IsTimeout(err), r.Context().Err() != nil)
		})

		for _, c := range []struct {
			path, body string
			pause      time.Duration // in the middle of the body
			want       string
		}{
			{"/", "ab", 0, `200 "ab" timeout=false canceled=false`},
			{"/", "ab", 5 * time.Second, `200 "a" timeout=true canceled=true`},
			{"/1s", "ab", 0, `200 "ab" timeout=false canceled=false`},
			{"/1s", "ab", 2 * time.Second, `200 "a" timeout=true canceled=true`},
			{"/1s", "", 0, `200 "" timeout=false canceled=true`},
			{"/6s", "ab", 5 * time.Second, `200 "ab" timeout=false canceled=false`},
		} {
			for _, query := range []string{"", "?wrapped"} {
				if c.body == "" && query != "" {
					continue
				}
				s.compare(c.want, func(node string) string {
					half := len(c.body) / 2
					conn := s.dial(node, fmt.Sprintf("PUT %s HTTP/1.1\r\nHost: site\r\nContent-Length: %d\r\n\r\n%s", c.path+query, len(c.body), c.body[:half]))
					defer conn.Close()
					time.Sleep(c.pause)
					io.WriteString(conn, c.body[half:])
					return describe(http.ReadResponse(bufio.NewReader(conn), nil))
				})
			}
		}
	})
}

func TestHangUpDuringUpload(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		seen := make(chan string, 1)
		s.outer = wrapsOnRequest
		s.serveAllWays(func(_ http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			seen <- fmt.Sprintln(string(body), err == io.ErrUnexpectedEOF, r.Context().Err())
		})

		for _, path := range []string{"/", "/?wrapped"} {
			s.compare("a true context canceled\n", func(node string) string {
				conn := s.dial(node, "PUT "+path+" HTTP/1.1\r\nHost: site\r\nContent-Length: 2\r\n\r\na")
				time.Sleep(time.Second)
				conn.Close()
				return <-seen
			})
		}
	})
}

func TestBodyThatHasArrivedOutlastsDeadline(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		s.serveAllWays(func(w http.ResponseWriter, r *http.Request) {
			http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second))
			io.CopyN(io.Discard, r.Body, r.ContentLength) // as a decoder does
			time.Sleep(2 * time.Second)
			_, err := io.ReadAll(r.Body)
			fmt.Fprint(w, err, r.Context().Err())
		})
		s.compare("200 <nil> <nil>", func(node string) string { return describe(s.open(s.ctx, node, "/")) })
	})
}
