package web

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/long"
)

const signedOut = `!document.querySelector("#visitor").hidden`

// TestWebappPage uses the example's page as people do, with slips, and over a bad connection.
func TestWebappPage(t *testing.T) {
	long.Costly(t)
	browser := startBrowser(t)
	w := startWebapp(t, buildWebapp(t), "-notes", "20")

	for name, test := range map[string]func(*visit){
		"next user":     (*visit).nextUser,
		"ended session": (*visit).endedSession,
		"limit":         (*visit).limit,
		"full notebook": (*visit).fullNotebook,
		"double click":  (*visit).doubleClick,
		"slow save":     (*visit).slowSave,
		"lost reply":    (*visit).lostReply,
		"other port":    (*visit).otherPort,
		"pasted text":   (*visit).pastedText,
		"outage":        (*visit).outage,
	} {
		t.Run(name, func(t *testing.T) {
			v := &visit{user: name, replica: "http://" + w.address(w.replicas[0])}
			v.front = httptest.NewServer(v)
			t.Cleanup(v.front.Close)

			v.tab = open(t, browser, v.front.URL)
			v.submit("Sign up", v.user, testPassword)
			test(v)
		})
	}
}

// visit is a tab with a new user, and the proxy between it and a replica.
type visit struct {
	*tab
	user    string
	replica string
	front   *httptest.Server
	fault   atomic.Pointer[fault] // nil while the proxy works
}

// fault handles a request in place of the proxy. pass sends the request to the replica.
type fault func(w http.ResponseWriter, r *http.Request, pass http.Handler)

func (v *visit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	target, _ := url.Parse(v.replica)
	pass := httputil.NewSingleHostReverseProxy(target)
	pass.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)

	if f := v.fault.Load(); f != nil {
		(*f)(w, r, pass)
		return
	}
	pass.ServeHTTP(w, r)
}

func (v *visit) inject(f fault) { v.fault.Store(&f) }
func (v *visit) heal()          { v.fault.Store(nil) }

// holdPosts delays posts until release is called.
func (v *visit) holdPosts() (release func()) {
	released := make(chan struct{})
	v.inject(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if r.Method == http.MethodPost {
			select {
			case <-released:
			case <-v.t.Context().Done():
			}
		}
		pass.ServeHTTP(w, r)
	})
	return func() { close(released) }
}

// write types into the field for a new note.
func (b *tab) write(keys string) { b.run(chromedp.SendKeys("[name=text]", keys)) }

func (b *tab) awaitDraft(text string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`document.querySelector("[name=text]").value === %q`, text))
}

// wantNotes adds the note "end", and then checks all notes, from the oldest.
func (b *tab) wantNotes(want ...string) {
	b.t.Helper()
	b.addNote("end")
	b.await(fmt.Sprintf(`[...document.querySelectorAll("#notes span")].map((e) => e.innerText).reverse().join() === %q`,
		strings.Join(append(want, "end"), ",")))
}

func (v *visit) nextUser() {
	v.addNote("secret note")
	other := newTab(v.t, v.ctx)
	other.run(chromedp.Navigate(v.front.URL))
	other.awaitText("#user", v.user)
	tabs := []*tab{v.tab, other}
	for _, b := range tabs {
		b.fill("text", "secret draft")
		b.fill("board", "secret draft")
	}

	wantClean := func(b *tab) {
		v.t.Helper()
		const page = `document.body.innerHTML + [...document.querySelectorAll("input, textarea")].map((e) => e.value)`
		if b.is(fmt.Sprintf(`/secret|%s|%s/.test(%s)`, v.user, testPassword, page)) {
			v.t.Errorf("something of the former user remains:\n%s", b.text("body"))
		}
	}

	// The other tab need not be connected.
	v.inject(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if r.Method == http.MethodPost {
			pass.ServeHTTP(w, r)
		} else {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	v.click("Sign out")
	for _, b := range tabs {
		b.awaitText("#reason", "You have signed out")
		wantClean(b)
	}

	// The password goes at once, although no stream confirms the sign-in.
	v.fill("name", v.user)
	v.fill("password", testPassword)
	v.click("Sign in")
	v.awaitText("#status", "Not connected")
	wantClean(v.tab)

	v.heal()
	v.awaitText("#user", v.user)
	v.click("Sign out")
	v.submit("Sign up", "successor", testPassword)
	for _, b := range tabs {
		b.awaitText("#user", "successor")
		wantClean(b)
	}
}

func (v *visit) endedSession() {
	v.fill("text", "unsent")
	elsewhere, err := anyCertificate.PostForm(v.replica+"/sign-in", url.Values{"name": {v.user}, "password": {testPassword}})
	if err != nil {
		v.t.Fatal(err)
	}
	elsewhere.Body.Close()
	if err := post(v.replica+"/sign-out-everywhere", elsewhere.Cookies()[0], "", ""); err != nil {
		v.t.Fatal(err)
	}

	v.await(signedOut)
	v.awaitText("#reason", "Your session has expired, or was ended")
	v.awaitDraft("")
	v.screenshots("session-ended")
}

// otherPort: a tab at another port shares the cookie, and gets no broadcast.
func (v *visit) otherPort() {
	front := httptest.NewServer(v)
	v.t.Cleanup(func() { front.CloseClientConnections(); front.Close() })

	v.click("Sign out")
	v.await(signedOut)
	other := newTab(v.t, v.ctx)
	other.run(chromedp.Navigate(front.URL))
	other.await(signedOut)
	other.fill("password", "typed")

	v.submit("Sign in", v.user, testPassword)
	other.is(`dispatchEvent(new Event("focus"))`)
	other.awaitText("#user", v.user)
	other.await(`document.querySelector("[name=password]").value === ""`)
	other.run(chromedp.Navigate("about:blank"))
}

// pastedText: line breaks stay, and a long text is refused whole.
func (v *visit) pastedText() {
	paste := func(text string) {
		v.is(fmt.Sprintf(`(document.querySelector("[name=text]").focus(), document.execCommand("insertText", false, %q))`, text))
	}

	paste("milk\neggs")
	v.click("Add")
	v.awaitText("#notes", "milk\neggs")
	v.awaitDraft("")

	long := strings.Repeat("x", 250)
	paste(long)
	v.click("Add")
	v.awaitText("#error", "The text has 250 characters. It must have 1 to 200.")
	v.awaitDraft(long)
	v.screenshots("too-long")
}

func (v *visit) limit() {
	v.click("Sign out")
	v.await(signedOut)
	v.fill("name", v.user)
	v.fill("password", "wrong")
	for range 5 {
		v.click("Sign in")
		v.awaitText("#error", "Wrong name or password")
	}
	v.click("Sign in")
	v.await(`/Try again in \d+ seconds?\./.test(document.querySelector("#error").innerText)`)

	for _, tt := range []struct{ seconds, want string }{{"3540", "in 59 minutes"}, {"2", "in 2 seconds"}} {
		v.inject(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			w.Header().Set("Retry-After", tt.seconds)
			w.WriteHeader(http.StatusTooManyRequests)
		})
		v.click("Sign in")
		v.awaitText("#error", tt.want)
	}
	v.await(`!document.querySelector("#error").innerText`)
}

func (v *visit) fullNotebook() {
	for i := range 20 {
		v.addNote(fmt.Sprint("note ", i, "."))
	}
	v.fill("text", "one more")
	v.click("Add")
	v.awaitText("#error", "You can keep 20 notes")
	v.awaitText("#notes", "note 0.")
	v.awaitDraft("one more")
	v.screenshots("full")

	v.is("scrollTo(0, document.body.scrollHeight)")
	v.await(`((box) => scrollY > 0 && box.top >= 0 && box.bottom < innerHeight)(document.querySelector("#error").getBoundingClientRect())`)

	v.click("Delete") // the last button is that of the oldest note
	v.await(`!document.querySelector("#notes").innerText.includes("note 0.")`)
	v.click("Add")
	v.awaitText("#notes", "one more")
}

func (v *visit) doubleClick() {
	release := v.holdPosts()
	v.write("once\r\r")
	v.is(`document.querySelector("[formaction='api/notes']").click()`)
	release()
	v.awaitDraft("")

	// The second click comes when the next note has moved up.
	v.addNote("deleted")
	v.is(`document.querySelector("#notes button").click()`)
	v.await(`!document.querySelector("#notes").innerText.includes("deleted")`)
	v.is(`document.querySelector("#notes button").dispatchEvent(new MouseEvent("click", {detail: 2, bubbles: true, cancelable: true}))`)
	v.wantNotes("once")
}

func (v *visit) slowSave() {
	release := v.holdPosts()
	v.write("milk\reggs")
	release()
	v.awaitDraft("eggs")
	v.write("\r")
	v.awaitDraft("")
	v.wantNotes("milk", "eggs")
}

func (v *visit) lostReply() {
	v.inject(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if r.Method != http.MethodPost {
			pass.ServeHTTP(w, r)
			return
		}
		pass.ServeHTTP(httptest.NewRecorder(), r)
		http.Error(w, "<html>a balancer's page</html>", http.StatusBadGateway)
	})
	v.write("once\r")
	v.awaitText("#error", "The service is unavailable")

	v.heal()
	v.click("Add")
	v.awaitDraft("")
	v.wantNotes("once")
}

func (v *visit) outage() {
	during := func(action func()) {
		v.inject(func(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) })
		v.front.CloseClientConnections()
		action()
		v.awaitText("#error", "The server does not answer")
		v.awaitText("#status", "Not connected")
		v.screenshot("outage")

		v.heal()
		v.await(`!document.querySelector("#error").innerText`)
	}

	during(func() { v.write("kept\r") })
	v.awaitText("#status", "Live")
	v.awaitDraft("kept")

	v.click("Sign out")
	v.await(signedOut)
	during(func() {
		v.fill("name", v.user)
		v.fill("password", testPassword)
		v.click("Sign in")
	})
	v.click("Sign in")
	v.awaitText("#user", v.user)
}
