package web

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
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
	"github.com/kith-go/kith/internal/node/setup/apidir"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

const (
	// browserIP is the address from which haproxy gets the browser's requests. No node has it.
	browserIP    = "127.77.88.99"
	testPassword = "correct horse"
)

// anyCertificate is a client that accepts the certificate of the tests' haproxy.
var anyCertificate = &http.Client{
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true},
	Timeout:   patience,
}

// webapp is a run of examples/webapp.
type webapp struct {
	t        *testing.T
	programs string // the directory of buildWebapp
	dir      string
	env      []string
	flags    []string
	replicas []*webappReplica
	haproxy  *process.Process
	front    string // haproxy's address
	url      string // for the browser

	statistics string // the address of haproxy's socket

	port, healthPort uint16
	processes        []*process.Process // also those that have ended

	secrets map[string]string // their kinds, by value
	shown   map[string]string // what kith and the example have shown, by source
}

type webappReplica struct {
	name, ip string
	nodePort uint16
	process  *process.Process
}

// buildWebapp returns a directory with the example and the kith command.
func buildWebapp(t *testing.T) (programs string) {
	programs = t.TempDir()
	for dir, program := range map[string]string{"examples/webapp": "webapp", "cmd/kith": "kith"} {
		build := exec.Command("go", "-C", "../../"+dir, "build", "-o", filepath.Join(programs, program), ".")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		process.Run(t, build)
	}
	return programs
}

// startWebapp starts three replicas, which get their peers from a URL.
func startWebapp(t *testing.T, programs string, flags ...string) *webapp {
	w := &webapp{
		t:          t,
		programs:   programs,
		flags:      flags,
		port:       ports.Reserve(t),
		healthPort: ports.Reserve(t),
		secrets:    map[string]string{browserIP: "address"},
		shown:      make(map[string]string),
	}
	w.dir = t.TempDir()

	list := new(peers.Peers)
	for i, name := range []string{"alpha", "bravo", "charlie"} {
		r := &webappReplica{name: name, ip: fmt.Sprint("127.0.0.", i+1), nodePort: ports.Reserve(t)}
		w.replicas = append(w.replicas, r)
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: r.ip, Port: r.nodePort})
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
	return w
}

// startHAProxy starts haproxy with the manual's configuration, and a socket for its statistics.
func (w *webapp) startHAProxy() {
	haproxy := need.Program(w.t, "haproxy", "haproxy")
	page, err := os.ReadFile("../../docs/balancers.md")
	if err != nil {
		w.t.Fatal(err)
	}

	w.front, w.statistics = ports.Addr(w.t), ports.Addr(w.t)
	config := "global\n    stats socket ipv4@" + w.statistics + "\n" + strings.NewReplacer(
		"bind :443", "bind "+w.front,
		"/etc/ssl/private/shop.pem", w.save("shop.pem", certificateWithKey(w.t)),
		"10.0.0.", "127.0.0.",
		"8080", fmt.Sprint(w.port),
		"2034", fmt.Sprint(w.healthPort),
	).Replace(regexp.MustCompile("(?s)```haproxy\n(.*?)```").FindStringSubmatch(string(page))[1])
	w.haproxy = process.Start(w.t, exec.Command(haproxy, "-db", "-n", "200", "-f", w.save("haproxy.cfg", config)))
	wait.NoError(w.t, func() error { _, err := anyCertificate.Head("https://" + w.front); return err })

	w.url = "https://" + relayFrom(w.t, browserIP, w.front)
}

// certificateWithKey returns the certificate of package httptest in PEM. Chromium refuses the Ed25519
// keys of package certs.
func certificateWithKey(t *testing.T) string {
	server := httptest.NewTLSServer(nil)
	defer server.Close()

	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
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
	cmd := exec.Command(filepath.Join(w.programs, "webapp"), "-name", r.name, "-balancers", "127.0.0.0/24",
		"-http", w.address(r), "-health", fmt.Sprint(r.ip, ":", w.healthPort))
	cmd.Args = append(cmd.Args, w.flags...)
	cmd.Dir = w.dir
	cmd.Env = append([]string{"STATE_DIRECTORY=" + filepath.Join(w.dir, "state"), "PEERS_PATH=" + filepath.Join(w.dir, r.name+".json")}, w.env...)
	if os.Getenv(isolatedVariable) != "" { // see cutOff
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: uint32(r.nodePort)}}
	}
	r.process = process.Start(w.t, cmd)
	w.processes = append(w.processes, r.process)
}

func (w *webapp) stateDir(r *webappReplica) string {
	return filepath.Join(w.dir, "state", "kith", r.name)
}

// address returns where a replica serves the application.
func (w *webapp) address(r *webappReplica) string { return fmt.Sprint(r.ip, ":", w.port) }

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
			if reply, err := anyCertificate.Head("https://" + w.front); err != nil || reply.StatusCode != http.StatusOK {
				w.t.Errorf("during the deploy of %s: %v, %v", r.name, reply, err)
				return
			}
		}
	})

	if err := r.process.Signal(syscall.SIGTERM); err != nil {
		w.t.Fatal(err)
	}
	if code := r.process.AwaitExit(w.t); code != 0 || r.process.Stderr.Contains("before work has finished") {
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
	token := filepath.Join(w.stateDir(r), apidir.TokenFile)

	cmd := exec.CommandContext(w.t.Context(), filepath.Join(w.programs, "kith"), append(args, "--api", api[1], "--token-file", token)...)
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
	b.submit(button, name, password)
	b.is(`((form) => new MutationObserver(() => window.signedOut ||= !form.hidden).observe(form, {attributes: true}))(document.querySelector("#visitor"))`)

	reply, err := chromedp.Call(b.ctx, network.GetCookies, network.GetCookiesParams{})
	if err != nil || len(reply.Cookies) != 1 || !reply.Cookies[0].Secure || b.is("document.cookie") {
		w.t.Fatalf("the cookies are %+v, %v", reply, err)
	}
	w.secrets[reply.Cookies[0].Value] = "token"
	return b
}

// submit signs up or in.
func (b *tab) submit(button, name, password string) {
	b.t.Helper()
	b.await(`!document.querySelector("#visitor").hidden`)
	b.fill("name", name)
	b.fill("password", password)
	b.click(button)
	b.awaitText("#user", name)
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

// signUp creates an account without a browser, and returns the cookie of its session.
func signUp(t *testing.T, site, name string) *http.Cookie {
	t.Helper()
	reply, err := anyCertificate.PostForm(site+"/sign-up", url.Values{"name": {name}, "password": {testPassword}})
	if err != nil || reply.Body.Close() != nil || reply.StatusCode != http.StatusNoContent {
		t.Fatalf("the sign-up gets %v, %v", reply, err)
	}
	return reply.Cookies()[0]
}

// post sends a form with one field, and fails unless the status is 204.
func post(target string, session *http.Cookie, field, text string) error {
	request, err := http.NewRequest(http.MethodPost, target, strings.NewReader(url.Values{field: {text}}.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.AddCookie(session)

	reply, err := anyCertificate.Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusNoContent {
		return fmt.Errorf("POST %s: %s", target, reply.Status)
	}
	return nil
}
