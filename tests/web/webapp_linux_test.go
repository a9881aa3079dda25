package web

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/storage/apidir"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

const (
	// browserIP is the address from which haproxy gets the browser's requests. No node has it.
	browserIP = "127.77.88.99"
	// outageLimit is how long a request may take without a majority: the example's 5 s, and as much
	// again for a busy machine.
	outageLimit = 10 * time.Second
)

// TestWebapp runs three processes of examples/webapp behind the manual's haproxy, through a rolling
// deploy, a kill, and the loss of the majority. Nothing that kith shows may contain a secret.
func TestWebapp(t *testing.T) {
	long.Costly(t)
	browser := startBrowser(t)
	w := startWebapp(t)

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

// webapp is a run of examples/webapp.
type webapp struct {
	t        *testing.T
	dir      string
	env      []string
	replicas []*webappReplica
	haproxy  *process.Process
	front    string // haproxy's address
	url      string // for the browser

	port, healthPort uint16
	processes        []*process.Process // also those that have ended

	secrets map[string]string // their kinds, by value
	shown   map[string]string // what kith and the example have shown, by source
}

type webappReplica struct {
	name, ip string
	process  *process.Process
}

// startWebapp starts the replicas, which get their peers from a URL, and haproxy.
func startWebapp(t *testing.T) *webapp {
	haproxy := need.Program(t, "haproxy", "haproxy")
	w := &webapp{
		t:          t,
		front:      ports.Addr(t),
		port:       ports.Reserve(t),
		healthPort: ports.Reserve(t),
		secrets:    map[string]string{browserIP: "address"},
		shown:      make(map[string]string),
	}
	w.dir = t.TempDir()
	for dir, program := range map[string]string{"examples/webapp": "webapp", "cmd/kith": "kith"} {
		build := exec.Command("go", "-C", "../../"+dir, "build", "-o", filepath.Join(w.dir, program), ".")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		process.Run(t, build)
	}

	list := new(peers.Peers)
	for i, name := range []string{"alpha", "bravo", "charlie"} {
		r := &webappReplica{name: name, ip: fmt.Sprint("127.0.0.", i+1)}
		w.replicas = append(w.replicas, r)
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: r.ip, Port: ports.Reserve(t)})
	}
	listServer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(list) }))
	t.Cleanup(listServer.Close)

	key := make([]byte, 32)
	rand.Read(key)
	w.secrets[fmt.Sprintf("%x", key)] = "key"
	w.env = []string{
		"HOME=" + w.dir,
		"PEERS_SYNC_URL=" + listServer.URL,
		"KITH_KEY_FILE=" + w.save("key", kith.NewKey()),
		fmt.Sprintf("WEBAPP_KEY=%x", key),
	}
	for _, r := range w.replicas {
		w.start(r)
	}
	for _, r := range w.replicas {
		w.awaitReady(r)
	}

	page, err := os.ReadFile("../../docs/balancers.md")
	if err != nil {
		t.Fatal(err)
	}
	config := strings.NewReplacer(
		"bind :80", "bind "+w.front, "10.0.0.", "127.0.0.", "8080", fmt.Sprint(w.port), "2034", fmt.Sprint(w.healthPort),
	).Replace(regexp.MustCompile("(?s)```haproxy\n(.*?)```").FindStringSubmatch(string(page))[1])
	w.haproxy = process.Start(t, exec.Command(haproxy, "-db", "-n", "200", "-f", w.save("haproxy.cfg", config)))
	wait.NoError(t, func() error { _, err := http.Head("http://" + w.front); return err })

	w.url = "http://" + relayFrom(t, browserIP, w.front)
	return w
}

func (w *webapp) save(name, text string) (path string) {
	path = filepath.Join(w.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	return path
}

// relayFrom passes connections on to a target, from the address ip. Chromium cannot choose its
// source address. relayFrom returns the address at which it listens.
func relayFrom(t *testing.T, ip, target string) string {
	listener, err := net.Listen("tcp", ip+":0")
	if err != nil {
		t.Fatal(err)
	}
	var relays sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		relays.Wait()
	})

	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	relay := func(in net.Conn) {
		defer in.Close()
		out, err := dialer.Dial("tcp", target)
		if err != nil {
			return
		}
		defer context.AfterFunc(t.Context(), func() { out.Close() })()
		relays.Go(func() {
			io.Copy(out, in)
			out.Close()
		})
		io.Copy(in, out)
	}
	relays.Go(func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			relays.Go(func() { relay(in) })
		}
	})
	return listener.Addr().String()
}

func (w *webapp) start(r *webappReplica) {
	cmd := exec.Command(filepath.Join(w.dir, "webapp"), "-name", r.name, "-balancers", "127.0.0.0/24",
		"-http", fmt.Sprint(r.ip, ":", w.port), "-health", fmt.Sprint(r.ip, ":", w.healthPort))
	cmd.Dir = w.dir
	cmd.Env = append([]string{"STATE_DIRECTORY=" + filepath.Join(w.dir, "state"), "PEERS_PATH=" + filepath.Join(w.dir, r.name+".json")}, w.env...)
	r.process = process.Start(w.t, cmd)
	w.processes = append(w.processes, r.process)
}

func (w *webapp) awaitReady(r *webappReplica) {
	wait.Until(w.t, r.name+" is ready", func() bool {
		reply, err := http.Head(fmt.Sprint("http://", r.ip, ":", w.healthPort, "/readyz"))
		return err == nil && reply.StatusCode == http.StatusOK
	})
}

// awaitBalancer waits until haproxy's proxy "shop" has the replica as UP or DOWN.
func (w *webapp) awaitBalancer(r *webappReplica, want string) {
	w.t.Helper()
	change := regexp.MustCompile(`Server shop/` + r.name + ` is (\w+)`)
	wait.Until(w.t, "haproxy finds "+r.name+" "+want, func() bool {
		changes := change.FindAllStringSubmatch(w.haproxy.Stderr.String(), -1)
		return changes != nil && changes[len(changes)-1][1] == want
	})
}

// restart deploys a replica, while a visitor's requests must all succeed.
func (w *webapp) restart(r *webappReplica) {
	var visitor sync.WaitGroup
	defer visitor.Wait()
	visiting, stop := context.WithCancel(w.t.Context())
	defer stop()
	visitor.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); visiting.Err() == nil; <-tick {
			if reply, err := http.Head("http://" + w.front); err != nil || reply.StatusCode != http.StatusOK {
				w.t.Errorf("during the deploy of %s: %v, %v", r.name, reply, err)
				return
			}
		}
	})

	if err := r.process.Signal(syscall.SIGTERM); err != nil {
		w.t.Fatal(err)
	}
	if code := r.process.AwaitExit(w.t); code != 0 || r.process.Stderr.Contains("cutting off") {
		w.t.Errorf("%s has not stopped in order; its exit status is %d", r.name, code)
	}
	w.awaitBalancer(r, "DOWN")
	w.start(r)
	w.awaitBalancer(r, "UP")
}

// kith runs the command with a replica's API, and returns all its output.
func (w *webapp) kith(r *webappReplica, args ...string) (string, error) {
	api := regexp.MustCompile(`serving the HTTP API address=(\S+)`).FindStringSubmatch(r.process.Stderr.String())
	if api == nil {
		w.t.Fatalf("%s has not logged the address of its API", r.name)
	}
	token := filepath.Join(w.dir, "state", "kith", r.name, apidir.TokenFile)

	cmd := exec.CommandContext(w.t.Context(), filepath.Join(w.dir, "kith"), append(args, "--api", api[1], "--token-file", token)...)
	cmd.Dir, cmd.Env = w.dir, []string{"HOME=" + w.dir}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// leader returns the replica that is the Raft leader.
func (w *webapp) leader() (leader *webappReplica) {
	change := regexp.MustCompile(`INFO (no )?leader term=.*`)
	wait.Until(w.t, "there is a leader", func() bool {
		for _, r := range w.replicas {
			changes := change.FindAllString(r.process.Stderr.String(), -1)
			if r.process.Running() && changes != nil && strings.Contains(changes[len(changes)-1], "self=true") {
				leader = r
			}
		}
		return leader != nil
	})
	return leader
}

// secret returns a random text that kith must never show.
func (w *webapp) secret(kind string) string {
	text := strings.ToLower(rand.Text())
	w.secrets[text] = kind
	return text
}

// enter signs up or in, in a tab with cookies of its own. From then on, window.signedOut records
// whether the page has asked for the password again.
func (w *webapp) enter(browser context.Context, button, name, password string) *tab {
	w.t.Helper()
	b := open(w.t, browser, w.url)
	b.await(`!document.querySelector("#visitor").hidden`)
	b.fill("name", name)
	b.fill("password", password)
	b.click(button)
	b.awaitText("#user", name)
	b.is(`((form) => new MutationObserver(() => window.signedOut ||= !form.hidden).observe(form, {attributes: true}))(document.querySelector("#visitor"))`)

	reply, err := chromedp.Call(b.ctx, network.GetCookies, network.GetCookiesParams{})
	if err != nil || len(reply.Cookies) != 1 || !reply.Cookies[0].Secure || b.is("document.cookie") {
		w.t.Fatalf("the cookies are %+v, %v", reply, err)
	}
	w.secrets[reply.Cookies[0].Value] = "token"
	return b
}

func (b *tab) fill(field, text string) {
	b.t.Helper()
	b.is(fmt.Sprintf(`document.querySelector("[name=%s]").value = %q`, field, text))
}

// addNote adds a note, and waits for its event.
func (b *tab) addNote(text string) {
	b.t.Helper()
	b.fill("text", text)
	b.click("Add")
	b.awaitText("#notes", text)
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
	reply, err := http.PostForm("http://"+w.front+"/sign-up", nil)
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
	visitor := http.Client{Timeout: outageLimit}
	reply, err := visitor.PostForm("http://"+w.front+"/sign-in", url.Values{"name": {name}, "password": {w.secret("password")}})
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
		"keys":              {"accounts/", "scs/session/", "scs/deleted/", "attempts-by-address", "attempts-by-user", "calls-by-user"},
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
