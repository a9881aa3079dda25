package web

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// outageLimit is how long a request may take without a majority: the example's 5 s, and as much again
// for a busy machine.
const outageLimit = 10 * time.Second

// TestWebapp runs three processes of examples/webapp behind the manual's haproxy, through a rolling
// deploy, a kill, and the loss of the majority. Nothing that kith shows may contain a secret.
func TestWebapp(t *testing.T) {
	long.Costly(t)
	browser := startBrowser(t, chromedp.IgnoreCertErrors)
	w := startWebapp(t, buildWebapp(t))
	w.startHAProxy()

	ann, bob := w.secret("name"), w.secret("name")
	annPassword := w.secret("password")
	laptop := w.enter(browser, "Sign up", ann, annPassword)
	phone := w.enter(browser, "Sign in", ann, annPassword)
	other := w.enter(browser, "Sign up", bob, w.secret("password"))

	// Each user gets their own notes as events. None of the pages is loaded again.
	exchange := func(step string) {
		t.Helper()
		for _, b := range []*tab{laptop, phone, other} {
			b.awaitText("#status", "Live")
		}
		laptop.addNote("Ann " + step)
		other.addNote("Bob " + step)
		phone.awaitText("#notes", "Ann "+step)
		if strings.Contains(phone.text("#notes"), "Bob") || strings.Contains(other.text("#notes"), "Ann") {
			t.Fatalf("%s: Ann sees %q, and Bob %q", step, phone.text("#notes"), other.text("#notes"))
		}
		for _, b := range []*tab{laptop, phone, other} {
			if b.is("window.signedOut") {
				t.Fatalf("%s: a page has asked its user to sign in", step)
			}
		}
	}
	exchange("at <b>first</b>")
	laptop.addNote(w.secret("note"))
	board := w.secret("board")
	laptop.fill("board", board)
	laptop.click("Post")
	other.awaitText("#board", board)
	laptop.screenshots("webapp")

	for _, r := range w.replicas {
		w.restart(r)
		exchange("after the deploy of " + r.name)
	}

	leader := w.leader()
	leader.process.Kill()
	w.awaitBalancer(leader, "DOWN")
	exchange("after a kill")

	// A sign-out leaves a tombstone, and refusals leave full counts.
	tablet := w.enter(browser, "Sign in", ann, annPassword)
	tablet.click("Sign out")
	tablet.await(`!document.querySelector("#visitor").hidden`)
	w.exhaustLimits(tablet)

	second := w.leader()
	w.inspectState(browser, second)
	second.process.Kill()
	w.awaitBalancer(second, "DOWN")
	w.checkSurvivor(browser, laptop, bob)

	// The outage has ended no session.
	w.start(second)
	w.awaitBalancer(second, "UP")
	exchange("after the outage")

	laptop.click("Sign out everywhere")
	phone.await(`!document.querySelector("#visitor").hidden`)
	other.addNote("Bob at last")

	w.inspectState(browser, second)
	w.checkSecrets()
}

// fetched is a reply to the browser.
type fetched struct {
	Status int
	Body   string
	Millis float64
}

// fetch sends a request from the page: a GET, or the POST of a form. It records the reply as shown.
func (w *webapp) fetch(b *tab, path string, form url.Values) (reply fetched) {
	w.t.Helper()
	options := "{}"
	if form != nil {
		options = fmt.Sprintf(`{method: "POST", body: new URLSearchParams(%q)}`, form.Encode())
	}
	b.is(fmt.Sprintf(`(async (began) => {
		window.fetched = null;
		const reply = await fetch(%q, {...%s, cache: "no-store"});
		window.fetched = {Status: reply.status, Body: await reply.text(), Millis: performance.now() - began};
	})(performance.now())`, path, options))
	b.await("window.fetched")

	reply, err := chromedp.Run(b.ctx, chromedp.Evaluate[fetched]("window.fetched"))
	if err != nil {
		w.t.Fatal(err)
	}
	w.shown["replies"] += reply.Body
	return reply
}

// exhaustLimits fails to sign in until the limits for a name and for the browser's address refuse.
func (w *webapp) exhaustLimits(b *tab) {
	guess := url.Values{"name": {w.secret("name")}, "password": {w.secret("password")}}
	for i, want := range []int{401, 401, 401, 401, 401, 429} {
		if reply := w.fetch(b, "sign-in", guess); reply.Status != want {
			w.t.Fatalf("attempt %d: got %+v, want %d", i+1, reply, want)
		}
	}

	wait.Until(w.t, "the address is refused", func() bool { return w.fetch(b, "sign-up", url.Values{}).Status == 429 })
	reply, err := anyCertificate.PostForm("https://"+w.front+"/sign-up", nil)
	if err != nil || reply.Body.Close() != nil || reply.StatusCode != http.StatusBadRequest {
		w.t.Fatalf("another address gets %v, %v", reply, err)
	}
}

// checkSurvivor checks what a signed-in browser gets from the last replica.
func (w *webapp) checkSurvivor(browser context.Context, b *tab, name string) {
	var survivor *webappReplica
	for _, r := range w.replicas {
		if r.process.Running() {
			survivor = r
		}
	}
	w.awaitBalancer(survivor, "DOWN")

	b.run(chromedp.Navigate(w.url + "/?again"))
	b.awaitText("h1", "Notebook")
	b.awaitText("#status", "Not connected")
	if !b.is(`document.querySelector("#visitor").hidden`) {
		w.t.Error("the page takes the outage for a sign-out")
	}
	if reply := w.fetch(b, "/", nil); reply.Status != http.StatusOK {
		w.t.Errorf("the public page: %+v", reply)
	}

	for path, form := range map[string]url.Values{
		"api/notes":  nil,
		"api/events": nil,
		"sign-up":    {"name": {name}, "password": {w.secret("password")}},
	} {
		reply := w.fetch(b, path, form)
		w.t.Logf("without a majority, %s gets %d after %.0f ms", path, reply.Status, reply.Millis)

		// The node may still know that the address has used up its limit.
		refused := reply.Status == http.StatusServiceUnavailable || form != nil && reply.Status == http.StatusTooManyRequests
		if !refused || strings.Contains(reply.Body, "<html>") || reply.Millis > float64(outageLimit.Milliseconds()) {
			w.t.Errorf("%s: got %+v, want a refusal by the replica within %v", path, reply, outageLimit)
		}
	}

	// A limiter logs why it cannot count.
	visitor := http.Client{Transport: anyCertificate.Transport, Timeout: outageLimit}
	reply, err := visitor.PostForm("https://"+w.front+"/sign-in", url.Values{"name": {name}, "password": {w.secret("password")}})
	if err != nil || reply.Body.Close() != nil || reply.StatusCode != http.StatusServiceUnavailable {
		w.t.Errorf("a sign-in gets %v, %v", reply, err)
	}
	w.inspectStatus(browser, survivor)
}

// inspectState records the keys, a backup and the status.
func (w *webapp) inspectState(browser context.Context, r *webappReplica) {
	keys, err := w.kith(r, "ls")
	if err != nil {
		w.t.Fatal(keys, err)
	}
	w.shown["keys"] += keys

	file := filepath.Join(w.t.TempDir(), "backup")
	if out, err := w.kith(r, "backup", file); err != nil {
		w.t.Fatal(out, err)
	}
	backup, err := os.ReadFile(file)
	if err != nil {
		w.t.Fatal(err)
	}
	w.shown["backups"] += string(backup)
	w.inspectStatus(browser, r)
}

// inspectStatus records the reports of the command, the metrics, and the status page.
func (w *webapp) inspectStatus(browser context.Context, r *webappReplica) {
	for _, command := range []string{"status", "doctor", "events"} {
		out, _ := w.kith(r, command, "--json") // it fails if a replica is down
		w.shown["reports"] += out
	}

	reply, err := http.Get(fmt.Sprint("http://", r.ip, ":", w.healthPort, "/metrics"))
	if err != nil {
		w.t.Fatal(err)
	}
	defer reply.Body.Close()
	metrics, _ := io.ReadAll(reply.Body) // checkSecrets notices if they are missing
	w.shown["metrics"] += string(metrics)

	address, err := w.kith(r, "ui")
	if err != nil {
		w.t.Fatal(address, err)
	}
	page := open(w.t, browser, strings.TrimSpace(address))
	for section, text := range map[string]string{"Timeline": r.name, "Keys": "scs/session/"} {
		page.click(section)
		page.awaitText("#details", text)
		w.shown["status pages"] += page.text("body")
	}
	page.run(chromedp.Navigate("about:blank"))
}

// checkSecrets searches all that the run has shown and stored.
func (w *webapp) checkSecrets() {
	for _, p := range w.processes {
		p.Kill() // completes its output
		w.shown["logs"] += p.Stdout.String() + p.Stderr.String()
	}
	err := filepath.WalkDir(filepath.Join(w.dir, "state"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		w.shown["state directories"] += string(content)
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}

	// These texts show that each source was read, and is not compressed.
	for source, texts := range map[string][]string{
		"keys":              {"accounts/", "notes/", "live/webapp", "scs/session/", "scs/deleted/", "attempts-by-address", "attempts-by-user", "calls-by-user"},
		"backups":           {"scs/session/", "attempts-by-address"},
		"state directories": {"scs/session/", "attempts-by-address"},
		"status pages":      {"alpha", "scs/"},
		"reports":           {"alpha"},
		"metrics":           {"kith_"},
		"logs":              {"request failed", "rate limit cannot count"},
		"replies":           {"unavailable", "Too many attempts"},
	} {
		for _, text := range texts {
			if !strings.Contains(w.shown[source], text) {
				w.t.Errorf("the %s lack %q", source, text)
			}
		}
		for secret, kind := range w.secrets {
			if strings.Contains(w.shown[source], secret) {
				w.t.Errorf("the %s contain the %s %q", source, kind, secret)
			}
		}
	}
}
