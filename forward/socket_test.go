package forward_test

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/tests/sim"
)

// workOnSocket answers each line after a second of work. At /push, it only says goodbye.
func workOnSocket(w http.ResponseWriter, r *http.Request) {
	conn := upgrade(w, r)
	defer conn.Close()
	if r.URL.Path == "/push" {
		<-r.Context().Done()
		time.Sleep(100 * time.Millisecond)
		io.WriteString(conn, "goodbye\n")
		return
	}

	for lines := bufio.NewReader(conn); ; {
		conn.SetReadDeadline(time.Now().Add(time.Minute))
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		select {
		case <-time.After(time.Second):
			io.WriteString(conn, "saved "+line)
		case <-r.Context().Done():
			return
		}
	}
}

// A move ends the reads of a socket, and lets it finish the work that it has.
func TestMoveLetsSocketFinish(t *testing.T) {
	for _, test := range []struct {
		path, want string
		most       time.Duration
	}{
		{"/work", "\r\n\r\nsaved 17\n", 1100 * time.Millisecond},
		{"/push", "\r\n\r\ngoodbye\n", 2500 * time.Millisecond},
	} {
		forBothDuties(t, func(t *testing.T, s *site) {
			s.listen(entries...)
			s.serve("alpha", workOnSocket)

			for _, name := range entries {
				conn := s.dial(name, "GET "+test.path+" HTTP/1.1\r\nHost: site\r\n\r\n")
				s.wg.Go(func() {
					time.Sleep(time.Second)
					io.WriteString(conn, "17\n")
					time.Sleep(500 * time.Millisecond)
					io.WriteString(conn, "18\n") // after the move has begun

					began := time.Now()
					got, _ := io.ReadAll(conn)
					if took := time.Since(began); !strings.HasSuffix(string(got), test.want) || took > test.most {
						t.Errorf("%s at %s: got %q after %v", test.path, name, got, took)
					}
				})
			}
			time.Sleep(1100 * time.Millisecond)
			s.Leave("alpha")
			time.Sleep(5 * time.Second)
		})
	}
}

func TestDrainLetsSocketFinish(t *testing.T) {
	forBothDuties(t, func(t *testing.T, s *site) {
		s.listen(entries...)
		s.serve("alpha", workOnSocket)
		s.serve("bravo", echo("bravo"))
		conn := s.dial("charlie", "GET /work HTTP/1.1\r\nHost: site\r\n\r\n")
		time.Sleep(time.Second)
		io.WriteString(conn, "17\n")

		if err := s.Node("bravo").Drain(t.Context(), "alpha"); err != nil {
			t.Fatal(err)
		}
		conn.SetReadDeadline(time.Now().Add(10 * time.Second))
		if got, err := io.ReadAll(conn); err != nil || !strings.HasSuffix(string(got), "saved 17\n") {
			t.Errorf("got %q, %v", got, err)
		}
		s.expect("charlie", "/", "200 bravo body")
	})
}

func TestStoppingEntryLetsSocketFinish(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.listen(entries...)
		s.serve("alpha", workOnSocket)
		conn := s.dial("charlie", "GET /work HTTP/1.1\r\nHost: site\r\n\r\n")
		time.Sleep(time.Second)
		io.WriteString(conn, "17\n")
		time.Sleep(100 * time.Millisecond)

		sim.TakesAtMost(t, 1500*time.Millisecond, "the stop", func() { s.Leave("charlie") })
		if got, _ := io.ReadAll(conn); !strings.HasSuffix(string(got), "saved 17\n") {
			t.Errorf("got %q", got)
		}
	})
}
