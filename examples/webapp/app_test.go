package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// tests/web runs this program with haproxy and a real browser.

func TestMain(m *testing.M) {
	passwordCost = bcrypt.MinCost
	os.Exit(m.Run())
}

// serveApp starts two replicas of the example, without accounts.
func serveApp(t *testing.T) (c *kithtest.Cluster, alpha, bravo string) {
	s := start(t, example)
	return s.cluster, s.alpha, s.bravo
}

// enter posts the password to /sign-up or /sign-in with a new browser.
func enter(t *testing.T, target, name string) *browser {
	t.Helper()
	b := newBrowser(t)
	b.post(204, target, "name", name, "password", password)
	return b
}

func TestAccounts(t *testing.T) {
	_, alpha, bravo := serveApp(t)
	ann := enter(t, alpha+"/sign-up", "ann")
	if got := ann.get(200, bravo+"/api/notes"); got != `{"user":"ann"}` {
		t.Errorf("the other replica has %s", got)
	}

	b := newBrowser(t)
	if page := b.get(200, alpha+"/"); !strings.Contains(page, "Sign up") || strings.Contains(page, "-local") {
		t.Errorf("the page is %s", page)
	}
	b.get(401, alpha+"/api/notes")
	b.post(401, alpha+"/api/board", "board", "from a visitor")
	b.post(409, bravo+"/sign-up", "name", " Ann", "password", "another password")
	b.post(400, bravo+"/sign-up", "name", "bob", "password", "short")
	b.post(400, bravo+"/sign-up", "name", "bob", "password", strings.Repeat("x", 73))
	b.post(401, bravo+"/sign-in", "name", "bob", "password", password)
	if reply := b.post(401, bravo+"/sign-in", "name", "ann", "password", "another password"); len(reply.Cookies()) > 0 {
		t.Errorf("a visitor has got %v", reply.Cookies())
	}

	first := b.post(204, bravo+"/sign-in", "name", "ANN", "password", password).Cookies()[0]
	if !first.Secure || !first.HttpOnly || first.SameSite != http.SameSiteLaxMode {
		t.Errorf("the cookie is %v", first)
	}
	b.post(204, bravo+"/sign-in", "name", "ann", "password", password)
	stale := newBrowser(t)
	stale.header.Set("Cookie", first.Name+"="+first.Value)
	stale.get(401, alpha+"/api/notes")

	ann.post(401, alpha+"/api/notes", "text", "from a tab that still shows bob", "user", "bob")
	ann.header.Set("Sec-Fetch-Site", "cross-site")
	ann.post(403, alpha+"/api/notes", "text", "from another site")
}

func TestLimits(t *testing.T) {
	_, alpha, bravo := serveApp(t)
	replicas := []string{alpha, bravo}
	ann := enter(t, alpha+"/sign-up", "ann")

	b := newBrowser(t)
	guess := func(n int) {
		for i := range n {
			b.header.Set("X-Forwarded-For", fmt.Sprint("192.0.2.", i))
			b.post(401, replicas[i%2]+"/sign-in", "name", "ann"+strings.Repeat(" ", i), "password", "wrong")
		}
	}
	guess(4)
	b.post(204, alpha+"/sign-in", "name", "ann", "password", password) // begins a new count
	guess(5)
	if reply := b.post(429, bravo+"/sign-in", "name", "ann", "password", password); reply.Header.Get("Retry-After") == "" {
		t.Error("the refusal has no Retry-After")
	}

	b.header.Set("X-Forwarded-For", "198.51.100.1")
	for i := range 30 {
		b.post(400, replicas[i%2]+"/sign-up")
	}
	b.post(429, alpha+"/sign-in", "name", "bob", "password", password)

	for i := range 120 {
		ann.get(200, replicas[i%2]+"/api/notes")
	}
	ann.get(429, alpha+"/api/notes")
	ann.post(204, alpha+"/sign-out")
	enter(t, alpha+"/sign-up", "bob").get(200, alpha+"/api/notes")
}

func TestNotesAndBoard(t *testing.T) {
	_, alpha, bravo := serveApp(t)
	ann, bob := enter(t, alpha+"/sign-up", "ann"), enter(t, alpha+"/sign-up", "bob")
	ofAnn, _ := ann.listen(bravo)
	ofBob, _ := bob.listen(bravo)

	for route, field := range map[string]string{"/api/notes": "text", "/api/board": "board"} {
		ann.post(400, alpha+route, field, " ")
		ann.post(400, alpha+route, field, strings.Repeat("x", maxNoteLength+1))
	}

	ann.post(400, alpha+"/api/notes", "text", "tea", "id", "\xff")
	ann.post(204, alpha+"/api/notes", "text", "two\nlines")
	ofAnn.want(event{"note", `{"number":1,"text":"two\nlines"}`})

	for sent, shown := range map[string]string{"hi\n\nevent: note\ndata: {}": "hi\n\nevent: note\ndata: {}", "a\xff\x00b": "a\uFFFD\uFFFDb"} {
		ann.post(204, alpha+"/api/board", "board", sent)
		ofAnn.want(event{"board", shown})
		ofBob.want(event{"board", shown})
	}

	bob.post(204, bravo+"/api/board", "board", "lunch")
	if _, state := ann.listen(alpha); state != `{"user":"ann","notes":[{"number":1,"text":"two\nlines"}],"board":"lunch"}` {
		t.Errorf("the state is %s", state)
	}
}

// Each note is stored once, and has one event with the revision of its write.
func TestNoteAndEventAreOneTransaction(t *testing.T) {
	const notes = 20
	s := start(t, example)
	ann := s.signIn("ann")
	events, _ := ann.listen(s.bravo)

	var posting sync.WaitGroup
	for i := range notes {
		posting.Go(func() {
			site := []string{s.alpha, s.bravo}[i%2]
			reply, err := ann.client.PostForm(site+"/api/notes", url.Values{"text": {fmt.Sprint(i)}})
			if err != nil || reply.Body.Close() != nil || reply.StatusCode != http.StatusNoContent {
				t.Errorf("note %d: %v, %v", i, reply, err)
			}
		})
	}
	posting.Wait()
	if t.Failed() {
		return
	}

	var sent []string
	for range notes {
		sent = append(sent, events.next().data)
	}
	if got, want := ann.get(200, s.alpha+"/api/notes"), `{"user":"ann","notes":[`+strings.Join(sent, ",")+`]}`; got != want {
		t.Errorf("stored %s, and sent %s", got, want)
	}
	if written := s.revisions(); written[notesKey("ann")] != written["live/webapp"] {
		t.Errorf("the note and its event have different revisions: %v", written)
	}
}

func TestNoTextOnDisk(t *testing.T) {
	c, alpha, _ := serveApp(t)
	node := c.Node("alpha")
	name, text, board, control := "private-name", "private-note", "private-board", "public-value"

	// A backup has only the last event, so each event is followed by one.
	var backups bytes.Buffer
	backUp := func() {
		if err := node.Backup(t.Context(), &backups); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := node.KV().Set(t.Context(), "control", []byte(control)); err != nil {
		t.Fatal(err)
	}
	user := enter(t, alpha+"/sign-up", name)
	user.post(204, alpha+"/api/notes", "text", text)
	backUp()
	user.post(204, alpha+"/api/board", "board", board)
	backUp()
	user.post(204, alpha+"/sign-out")
	backUp()

	stored := map[string]string{"the backups": backups.String()}
	for _, node := range c.Nodes() {
		dir := os.DirFS(node.Status().Dir)
		c.Kill(node.Name())
		err := fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			content, err := fs.ReadFile(dir, path)
			stored["the directory of "+node.Name()] += string(content)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	for place, content := range stored {
		for _, sought := range []string{name, text, board, password, control} {
			if found := strings.Contains(content, sought); found != (sought == control) {
				t.Errorf("%q in %s: found is %t", sought, place, found)
			}
		}
	}
}

// The format and the key are those of kith 0.11.0's example.
func TestEarlierNotesStay(t *testing.T) {
	c, alpha, _ := serveApp(t)
	keyring, err := kv.NewKeyring(testKey)
	if err != nil {
		t.Fatal(err)
	}
	earlier := kv.Typed(c.Node("alpha").KV(), "notes/", kv.Encrypted(keyring, kv.JSON[json.RawMessage]()))
	const ann = "49915e0d7d4b402e3017d010bc1c0e83"
	if _, err := earlier.Set(t.Context(), ann, json.RawMessage(`[{"number":7,"text":"old"}]`)); err != nil {
		t.Fatal(err)
	}

	enter(t, alpha+"/sign-up", "ann").post(204, alpha+"/api/notes", "text", "new")
	stored, err := earlier.Get(t.Context(), ann)
	if string(stored.Value) != `[{"number":7,"text":"old"},{"number":8,"text":"new"}]` {
		t.Errorf("the notes are %s, %v", stored.Value, err)
	}
}

// If they all tried at once, each success would make all others read and write again.
func TestSimultaneousNotesTakeTurns(t *testing.T) {
	const notes = defaultMaxNotes
	s := start(t, example)
	ann := s.signIn("ann")

	before := s.reads("alpha")
	var posts sync.WaitGroup
	for range notes {
		posts.Go(func() { ann.post(204, s.alpha+"/api/notes", "text", "x") })
	}
	posts.Wait()
	if got := s.reads("alpha") - before; got > 5*notes {
		t.Errorf("%d reads for %d notes", got, notes)
	}
}

func TestFullNotebookLosesNoNote(t *testing.T) {
	_, alpha, _ := serveApp(t)
	ann := enter(t, alpha+"/sign-up", "ann")
	for i := range defaultMaxNotes {
		ann.post(204, alpha+"/api/notes", "text", "x", "id", fmt.Sprint(i+1))
	}
	full := ann.get(200, alpha+"/api/notes")

	ann.post(409, alpha+"/api/notes", "text", "one more")
	ann.post(204, alpha+"/api/notes", "text", "x", "id", "50") // a retry of the last one
	if got := ann.get(200, alpha+"/api/notes"); got != full || strings.Count(got, "number") != defaultMaxNotes {
		t.Errorf("the notes are %s", got)
	}

	ann.post(204, alpha+"/api/notes/delete", "number", "7", "id", "7")
	ann.post(204, alpha+"/api/notes", "text", "one more")
}

func TestRepeatedRequestsActOnce(t *testing.T) {
	_, alpha, bravo := serveApp(t)
	ann := enter(t, alpha+"/sign-up", "ann")
	events, _ := ann.listen(bravo)
	ann.post(400, alpha+"/api/notes", "text", "x", "id", strings.Repeat("x", maxIDLength+1))
	ann.post(400, alpha+"/api/notes/delete", "id", "a")

	ann.post(204, alpha+"/api/notes", "text", "first", "id", "a")
	ann.post(204, bravo+"/api/notes", "text", "first", "id", "a")
	ann.post(204, alpha+"/api/notes/delete", "number", "1", "id", "a")
	ann.post(204, alpha+"/api/notes", "text", "second", "id", "b")
	ann.post(204, bravo+"/api/notes/delete", "number", "1", "id", "a")
	ann.post(204, alpha+"/api/board", "board", "end")

	events.want(event{"note", `{"number":1,"text":"first","id":"a"}`})
	events.want(event{"deleted", `{"number":1,"text":""}`})
	events.want(event{"note", `{"number":1,"text":"second","id":"b"}`})
	events.want(event{"board", "end"})
}

// The replicas of the flag -local share their sessions, and end their streams when they stop.
func TestLocal(t *testing.T) {
	long.Test(t)
	var replicas []localReplica
	for _, r := range localReplicas {
		replicas = append(replicas, localReplica{r.name, ports.Reserve(t), ports.Addr(t)})
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- runLocal(ctx, replicas, defaultMaxNotes) }()

	for _, r := range replicas {
		wait.NoError(t, func() error { _, err := http.Head("http://" + r.addr); return err })
	}
	if page := newBrowser(t).get(200, "http://"+replicas[0].addr); !strings.Contains(page, "are forgotten") {
		t.Error("the page does not say that its accounts are temporary")
	}
	events, _ := enter(t, "http://"+replicas[0].addr+"/sign-up", "ann").listen("http://" + replicas[2].addr)

	stop()
	for events.next() != ended {
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}
