package docs

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
)

const balancersPage = "docs/balancers.md"

// shopProgram returns the program of deploy.md with the function run of forwarding.md, and more routes.
func shopProgram(t *testing.T) program {
	t.Helper()
	all := programs(t)
	shop := all["docs/deploy.md"]
	run := substitute(t, all["docs/forwarding.md"].main, `(?s).*(func run\(.*)`, "$1")
	run = substitute(t, run, `cmp\.Or\(.*?"\)`, `":8080"`)
	run = substitute(t, run, `\tleaders := `, "addRoutes(router)\n$0")

	for pattern, replacement := range map[string]string{
		`import \(`:        `$0 "fmt"; "net/http"; "github.com/kith-go/kith/forward"`,
		`kith.Config{`:     `$0 Name: os.Getenv("NAME"),`,
		`(?s)func run\(.*`: run,
	} {
		shop.main = substitute(t, shop.main, pattern, replacement)
	}
	shop.others["routes.go"] = readFile(t, "testdata/routes.go.txt")
	return shop
}

func TestLingerOutlastsChecks(t *testing.T) {
	config := firstBlock(t, balancersPage, "haproxy", "")
	needed := findInt(t, config, `inter (\d+)s`) * findInt(t, config, `fall (\d+)`)
	if linger := defaultLinger(t); linger <= needed {
		t.Errorf("a replica lingers for %d s, but haproxy needs %d s", linger, needed)
	}
}

// TestPortOutlastsReadiness holds programs in their wait for the balancer. They must be unready then,
// and still serve.
func TestPortOutlastsReadiness(t *testing.T) {
	long.Test(t)
	all := programs(t)
	for name, tt := range map[string]struct {
		program
		path    string
		hasFlag bool
	}{
		"deploy":     {shopProgram(t), "/hello/ann", false},
		"forwarding": {all["docs/forwarding.md"], "/hello/ann", true},
		"chat":       {all["examples/chat"], "/", true},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "deploy" {
				long.Costly(t)
			}
			tt.main = substitute(t, tt.main, `import \(`, `$0 clock "time";`)
			tt.main = substitute(t, tt.main, `.*replica\.Run\(`, "cfg.Linger = new(clock.Hour)\n$0")
			s := newSandbox(t)
			var args []string
			if tt.hasFlag {
				args = []string{"-health", s.health}
			}
			replica := s.start(t, tt.confined().build(t), args...)
			awaitOK(t, "http://"+s.health+"/readyz")
			awaitOK(t, "http://"+s.addr+tt.path)

			terminate(t, replica)
			awaitStatus(t, "http://"+s.health+"/readyz", http.StatusServiceUnavailable)
			browser.CloseIdleConnections()
			if code, body := get(t, "http://"+s.addr+tt.path, ""); code != http.StatusOK {
				t.Errorf("%s: %d %s", tt.path, code, body)
			}
		})
	}
}

// TestBalancers restarts each replica of the guides' program behind the real balancers, as configured
// in the manual. Every request must succeed, and run once. Then haproxy must serve from a replica
// without a majority.
func TestBalancers(t *testing.T) {
	long.Costly(t)
	machines, replacements := threeMachines(t)
	local := strings.NewReplacer(append(replacements, "location / {", "location / { client_max_body_size 10m;")...)
	haproxy, haproxyURL := startHAProxy(t, local, "")
	fronts := map[string]string{"haproxy": haproxyURL, "nginx": startNginx(t, local)}

	executable := shopProgram(t).confined().build(t)
	var replicas []*log // also those that have ended
	for _, m := range machines {
		replica := m.start(t, executable)
		replicas = append(replicas, replica)
	}
	printed := func(text string) int { return countPrinted(replicas, text) }
	awaitBalancer(t, machines...)

	var clients sync.WaitGroup
	var sent atomic.Int64
	defer clients.Wait()
	ordering, stopOrders := context.WithCancel(t.Context())
	defer stopOrders()
	for name, front := range fronts {
		awaitOK(t, front+"/hello/ann")
		checkUpload(t, front, 2_000_000)
		checkWebSocket(t, front)
		checkHangUp(t, browser, front, printed)
		checkHangUp(t, oldBrowser, front, printed)
		for range 4 {
			clients.Go(func() {
				for tick := time.Tick(20 * time.Millisecond); ordering.Err() == nil; <-tick {
					sent.Add(1)
					if err := postOrder(front); err != nil {
						t.Errorf("%s: %v", name, err)
						return
					}
				}
			})
		}
	}

	for i, m := range machines {
		for _, site := range []string{fronts["haproxy"], fronts["nginx"], "http://" + m.addr} { // the last one delays Shutdown
			wantLine(t, open(t, site+"/events", nil).Body, "data: first\n")
		}
		terminate(t, replicas[i])
		if code := replicas[i].AwaitExit(t); code != 0 {
			t.Errorf("the exit status of %s is %d", m.name, code)
		}

		replica := m.start(t, executable)
		replicas = append(replicas, replica)
		awaitBalancer(t, m)
	}

	stopOrders()
	clients.Wait()

	running := replicas[len(machines):]
	const noneReady = "'shop' has no server available"
	before := strings.Count(haproxy.Stderr.String(), noneReady)
	running[0].Kill() // which also completes its output
	running[1].Kill()
	wait.Until(t, "haproxy finds no replica ready", func() bool { return strings.Count(haproxy.Stderr.String(), noneReady) > before })
	// All routes of this program need a leader, so the survivor can only say that it has none.
	if code, body := get(t, haproxyURL+"/hello/ann", ""); !strings.HasPrefix(body, "kith: forward") {
		t.Errorf("the reply is not from the survivor: %d %s", code, body)
	}
	running[2].Kill()

	if ran := printed("order "); ran != int(sent.Load()) {
		t.Errorf("%d orders have run", ran)
	}
	t.Logf("%d orders were sent", sent.Load())
}

// postOrder sends a request that neither the client nor a balancer may retry.
func postOrder(site string) error {
	order := rand.Text()
	reply, err := browser.Post(site+"/order", "text/plain", strings.NewReader(order))
	if err != nil {
		return err
	}
	defer reply.Body.Close()

	if body, err := io.ReadAll(reply.Body); err != nil || string(body) != order {
		return fmt.Errorf("%s: %q, %v", reply.Status, body, err)
	}
	return nil
}

// checkUpload posts a body of size bytes.
func checkUpload(t *testing.T, site string, size int) {
	t.Helper()
	reply, err := browser.Post(site+"/upload", "text/plain", strings.NewReader(strings.Repeat("x", size)))
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()

	if body, err := io.ReadAll(reply.Body); err != nil || string(body) != fmt.Sprint(size) {
		t.Errorf("an upload through %s: %s: %q, %v", site, reply.Status, body, err)
	}
}

// checkWebSocket upgrades a connection, and sends data both ways.
func checkWebSocket(t *testing.T, site string) {
	t.Helper()
	reply := open(t, site+"/socket", http.Header{
		"Connection":        {"Upgrade"},
		"Upgrade":           {"websocket"},
		"Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="},
	})
	conn, ok := reply.Body.(io.ReadWriter)
	if !ok {
		t.Fatalf("%s does not upgrade: %s", site, reply.Status)
	}
	fmt.Fprint(conn, "ping\n")
	wantLine(t, conn, "ping\n")
}

// checkHangUp leaves a request before its reply has begun. printed counts a text in the replicas' output.
func checkHangUp(t *testing.T, client *http.Client, site string, printed func(string) int) {
	t.Helper()
	before := printed("the poll waits")
	var poll sync.WaitGroup
	defer poll.Wait()
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, site+"/poll", nil)
	if err != nil {
		t.Fatal(err)
	}

	poll.Go(func() {
		if reply, err := client.Do(req); err == nil {
			reply.Body.Close()
			t.Errorf("%s answers the poll: %s", site, reply.Status)
		}
	})
	wait.Until(t, "the handler runs", func() bool { return printed("the poll waits") > before })
	hangUp()
	wait.Until(t, "the handler sees the hang-up", func() bool { return printed("the poll has ended") > before })
}

// open returns a reply whose body stays open for wait.Patience, or until the test ends.
func open(t *testing.T, target string, header http.Header) *http.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		t.Fatal(err)
	}
	maps.Copy(req.Header, header)

	reply, err := browser.Transport.RoundTrip(req) // with a Timeout, a client hides an upgraded connection
	if err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { reply.Body.Close() })
	return reply
}

func wantLine(t *testing.T, r io.Reader, want string) {
	t.Helper()
	if line, err := bufio.NewReader(r).ReadString('\n'); line != want {
		t.Fatalf("got %q and %v, want %q", line, err, want)
	}
}

// awaitOK waits for status 200 from a URL.
func awaitOK(t *testing.T, target string) {
	t.Helper()
	wait.Until(t, target+" answers", func() bool {
		reply, err := browser.Get(target)
		return err == nil && reply.Body.Close() == nil && reply.StatusCode == http.StatusOK
	})
}

func terminate(t *testing.T, replica *log) {
	t.Helper()
	if err := replica.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
}
