package web

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestWebappTabs has more tabs of one user than a browser has HTTP/1 connections. Notes and texts for
// the board are posted all the time, while the three replicas behind the manual's haproxy suffer faults.
func TestWebappTabs(t *testing.T) {
	long.Costly(t)
	inOwnNetwork(t, func(programs string) {
		w := startWebapp(t, programs, "-notes", "5000")
		w.startHAProxy()
		s := openTabs(w, 7)

		failed := s.during("a rolling deploy", func() {
			for _, r := range w.replicas {
				w.restart(r)
			}
		})
		if len(failed) > 0 {
			t.Errorf("posts have failed in a deploy: %v", failed)
		}

		s.during("a kill", func() { s.killFor(w.busiest()) })

		s.during("a cut", func() {
			r := w.busiest()
			heal := w.cutOff(r)
			w.awaitBalancer(r, "DOWN")
			s.catchUp() // so the tabs have left that replica
			heal()
			w.awaitBalancer(r, "UP")
		})

		s.during("an outage of the majority", func() {
			survivor := w.busiest()
			s.killFor(slices.DeleteFunc(slices.Clone(w.replicas), func(r *webappReplica) bool { return r == survivor })...)
		})

		s.checkRestore()
		s.checkSignOut()
	})
}

// tabs are the tabs of one browser, in which Ann is signed in.
type tabs struct {
	*webapp
	all      []*tab
	ann, bob *http.Cookie // sessions outside the browser

	mu           sync.Mutex
	posts        int
	acknowledged []string // the texts of posts that have succeeded
}

func openTabs(w *webapp, n int) *tabs {
	s := &tabs{webapp: w, ann: signUp(w.t, w.url, "ann"), bob: signUp(w.t, w.url, "bob")}

	first := open(w.t, startBrowser(w.t, chromedp.IgnoreCertErrors), w.url)
	first.submit("Sign in", "ann", testPassword)
	first.run(chromedp.Navigate("about:blank"))
	for range n {
		b := newTab(w.t, first.ctx).record(w.url)
		b.awaitText("#user", "ann")
		s.all = append(s.all, b)
	}
	return s
}

// post sends a new text: Ann's note, or Bob's text for the board.
func (s *tabs) post(board bool) (text string, err error) {
	s.mu.Lock()
	s.posts++
	text = fmt.Sprintf("text %d.", s.posts)
	s.mu.Unlock()

	if board {
		err = post(s.url+"/api/board", s.bob, "board", text)
	} else {
		err = post(s.url+"/api/notes", s.ann, "text", text)
	}
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.acknowledged = append(s.acknowledged, text)
	}
	return text, err
}

// catchUp posts a note, and waits until all tabs show it.
func (s *tabs) catchUp() (text string) {
	s.t.Helper()
	wait.NoError(s.t, func() (err error) {
		if text, err = s.post(false); err != nil {
			time.Sleep(time.Second) // stays within the user's limit
		}
		return err
	})
	for _, b := range s.all {
		b.awaitText("#notes", text)
	}
	return text
}

// during posts during a fault, and then checks the tabs. It returns the errors of the posts.
func (s *tabs) during(name string, fault func()) (failed []error) {
	s.t.Helper()
	interruptions := func() (n int) {
		for _, b := range s.all {
			n += b.recording().Errors
		}
		return n
	}
	before := interruptions()

	func() {
		var posting sync.WaitGroup
		defer posting.Wait()
		over := make(chan struct{})
		defer close(over)

		posting.Go(func() {
			tick := time.Tick(300 * time.Millisecond) // each user may call 120 times a minute
			for board := false; ; board = !board {
				select {
				case <-over:
					return
				case <-tick:
				}
				posting.Go(func() {
					if _, err := s.post(board); err != nil {
						s.mu.Lock()
						defer s.mu.Unlock()
						failed = append(failed, err)
					}
				})
			}
		})
		fault()
	}()

	events := s.checkEvents(name)
	if interruptions() == before {
		s.t.Errorf("%s has interrupted no stream", name)
	}
	s.t.Logf("%s: %d interruptions, %d failed posts; each tab has %d events so far", name, interruptions()-before, len(failed), events)
	return failed
}

// checkEvents checks that all tabs have had the same events in the same order: the first reload, each
// stored note, and each acknowledged post, once.
func (s *tabs) checkEvents(after string) (count int) {
	s.t.Helper()
	last := s.catchUp()
	eventsOf := func(b *tab) []recordedEvent { // a post that has timed out may still arrive later
		events := b.recording().Events
		return events[:1+slices.IndexFunc(events, func(e recordedEvent) bool { return strings.Contains(e.Data, last) })]
	}

	events := eventsOf(s.all[0])
	for i, b := range s.all {
		if own := eventsOf(b); !slices.Equal(own, events) {
			s.t.Fatalf("after %s, tab %d has %v, and the first one %v", after, i+1, own, events)
		}
	}

	notes, seen := 0, make(map[string]bool)
	for _, e := range events[1:] {
		note := struct {
			Number int
			Text   string
		}{Text: e.Data}
		if e.Name != "board" {
			if notes++; e.Name != "note" || json.Unmarshal([]byte(e.Data), &note) != nil || note.Number != notes {
				s.t.Fatalf("after %s, the tabs have %v in place of note %d", after, e, notes)
			}
		}
		if seen[note.Text] {
			s.t.Fatalf("after %s, the tabs have %v twice", after, e)
		}
		seen[note.Text] = true
	}
	for _, text := range s.acknowledged {
		if !seen[text] {
			s.t.Fatalf("after %s, the tabs lack %q", after, text)
		}
	}
	return len(events)
}

// killFor kills replicas until haproxy has noticed all effects, and then starts them again.
func (s *tabs) killFor(replicas ...*webappReplica) {
	for _, r := range replicas {
		r.process.Kill()
	}
	down := replicas
	if len(replicas) > len(s.replicas)/2 {
		down = s.replicas
	}
	for _, r := range down {
		s.awaitBalancer(r, "DOWN")
	}

	// Without a majority, wait until each page has had a 503, and has opened another EventSource.
	if len(down) > 1 {
		for _, b := range s.all {
			b.await(fmt.Sprint("recorded.Sources > ", b.recording().Sources))
		}
	}

	for _, r := range replicas {
		s.start(r)
	}
	for _, r := range down {
		s.awaitBalancer(r, "UP")
	}
}

// checkRestore restores a backup as the manual says. The tabs must lose what was posted after it.
func (s *tabs) checkRestore() {
	shown := func(b *tab) string { return b.text("#board") + "\n" + b.text("#notes") }
	s.catchUp()
	want := shown(s.all[0])

	first, backup := s.replicas[0], filepath.Join(s.dir, "backup")
	if out, err := s.kith(first, "backup", backup); err != nil {
		s.t.Fatal(out, err)
	}
	if _, err := s.post(true); err != nil {
		s.t.Fatal(err)
	}
	lost := s.catchUp()

	for _, r := range s.replicas {
		r.process.Kill()
		if err := os.RemoveAll(s.stateDir(r)); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, r := range s.replicas {
		s.awaitBalancer(r, "DOWN")
	}
	restore := exec.Command(filepath.Join(s.programs, "kith"), "restore", backup, "--dir", s.stateDir(first), "--name", first.name, "--yes")
	restore.Dir, restore.Env = s.dir, []string{"HOME=" + s.dir}
	process.Run(s.t, restore)
	for _, r := range s.replicas {
		s.start(r)
		s.awaitBalancer(r, "UP")
	}

	for i, b := range s.all {
		b.await(fmt.Sprintf("!document.querySelector('#notes').innerText.includes(%q)", lost))
		if got := shown(b); got != want {
			s.t.Errorf("after the restore, tab %d shows %q, want %q", i+1, got, want)
		}
	}
	s.catchUp()
}

// checkSignOut signs the browser out, while Ann's other session keeps posting.
func (s *tabs) checkSignOut() {
	s.all[0].click("Sign out")
	s.all[0].await(`!document.querySelector("#visitor").hidden`)
	note, err := s.post(false)
	if err != nil {
		s.t.Fatal(err)
	}

	for _, b := range s.all {
		b.await(`!document.querySelector("#visitor").hidden && !document.querySelector("#notes li")`)
	}
	wantSilence(s.all...)
	for i, b := range s.all {
		if events := fmt.Sprint(b.recording().Events); strings.Contains(events, note) {
			s.t.Errorf("tab %d has got %q after the sign-out", i+1, note)
		}
	}

	// The next sign-in begins with the whole state.
	s.all[1].submit("Sign in", "ann", testPassword)
	s.all[1].awaitText("#notes", note)
}

// busiest returns the replica with the most connections from haproxy.
func (w *webapp) busiest() (busiest *webappReplica) {
	conn, err := net.Dial("tcp", w.statistics)
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "show stat\n") // the read reports a failure
	table, err := csv.NewReader(conn).ReadAll()
	if err != nil {
		w.t.Fatal(err)
	}

	const server, current = 1, 4 // columns
	connections := make(map[string]int)
	for _, row := range table {
		n, _ := strconv.Atoi(row[current]) // the first row has names
		connections[row[server]] += n
	}
	return slices.MaxFunc(w.replicas, func(a, b *webappReplica) int { return connections[a.name] - connections[b.name] })
}
