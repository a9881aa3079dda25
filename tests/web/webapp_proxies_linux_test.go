package web

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// TestWebappBehindPlainNginx uses an nginx that has only proxy_pass, and so buffers replies.
func TestWebappBehindPlainNginx(t *testing.T) {
	long.Costly(t)
	nginx := need.Program(t, "nginx", "nginx")
	w := startWebapp(t, buildWebapp(t))

	front := ports.Addr(t)
	config := "daemon off; master_process off; pid nginx.pid; events {}\nhttp { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path temp;\n"
	}
	config += fmt.Sprintf("server { listen %s; location / { proxy_pass http://%s; } } }\n", front, w.address(w.replicas[0]))
	process.Start(t, exec.Command(nginx, "-p", w.dir, "-e", "stderr", "-c", w.save("nginx.conf", config)))

	site := "http://" + front
	wait.NoError(t, func() error { _, err := http.Head(site); return err })
	session := signUp(t, site, "ann")

	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, site+"/api/events", nil)
	request.AddCookie(session)
	reply, err := anyCertificate.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()

	lines := bufio.NewScanner(reply.Body)
	awaitLine := func(text string) {
		t.Helper()
		for !strings.Contains(lines.Text(), text) {
			if !lines.Scan() {
				t.Fatalf("the stream has ended without %q: %v", text, lines.Err())
			}
		}
	}
	awaitLine("reload")
	if err := post(site+"/api/notes", session, "text", "through nginx"); err != nil {
		t.Fatal(err)
	}
	awaitLine("through nginx")
}

// TestWebappEarlierPage runs the page of kith 0.11.0, as in a tab that has stayed open during the upgrade.
func TestWebappEarlierPage(t *testing.T) {
	long.Costly(t)
	browser := startBrowser(t)
	w := startWebapp(t, buildWebapp(t))

	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: w.address(w.replicas[0])}))
	for _, path := range []string{"/{$}", "/app.js"} {
		mux.Handle(path, http.FileServer(http.Dir("testdata/webapp-0.11.0")))
	}
	front := httptest.NewServer(mux)
	t.Cleanup(front.Close)

	earlier := newTab(t, browser, chromedp.WithNewBrowserContext()).record(front.URL)
	earlier.submit("Sign up", "ann", testPassword)
	earlier.awaitText("#status", "Live")
	earlier.addNote("from the earlier page")

	current := open(t, browser, "http://"+w.address(w.replicas[1]))
	current.submit("Sign in", "ann", testPassword)
	current.awaitText("#notes", "from the earlier page")
	current.fill("board", "no note")
	current.click("Post")
	current.awaitText("#board", "no note")
	current.addNote("from the current page")
	earlier.awaitText("#notes", "from the current page")

	// The earlier page passes no ID, so it needs a reload for what it has missed.
	front.CloseClientConnections()
	current.addNote("while it was away")
	earlier.awaitText("#notes", "while it was away")
	if got, want := earlier.text("#notes"), current.text("#notes"); got != want {
		t.Errorf("the earlier page shows %q, and the current one %q", got, want)
	}

	current.click("Sign out everywhere")
	earlier.await(`!document.querySelector("#visitor").hidden`)
	wantSilence(earlier)
}
