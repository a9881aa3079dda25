package docs

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// jobs are the schedules of testdata/work.go.txt.
var jobs = []struct {
	name     string
	interval time.Duration
}{
	{"brief", 5 * time.Second},
	{"long", 20 * time.Second},
	{"overlapping", 5 * time.Second},
}

// withOwnEtc is a script that runs its arguments with the working directory's peers.json in /etc.
const withOwnEtc = `mount -t tmpfs tmpfs /etc; cp peers.json /etc; mkdir -p home; cd home; PEERS_PATH=/etc/peers.json exec "$@"`

// TestRollingDeploys restarts each replica twice behind the manual's haproxy, in HTTP mode and in TCP
// mode. They run the deploy guide's program from /etc/peers.json, with a leader, shards, schedules and
// an HTTP server. Each request, each piece of work on a socket and each scheduled call must finish, once.
func TestRollingDeploys(t *testing.T) {
	long.Costly(t)
	if out, err := exec.Command("unshare", "--mount", "true").CombinedOutput(); err != nil {
		need.Unmet(t, "this test needs mount namespaces: %v: %s", err, out)
	}

	shop := shopProgram(t)
	shop.main = substitute(t, shop.main, `addRoutes\(router\)`, "if err := addWork(ctx, r, router); err != nil { return err }")
	shop.main = substitute(t, shop.main, `Handler: front`, "Handler: withSockets(r, front)")
	shop.others["work.go"] = readFile(t, "testdata/work.go.txt")
	executable := shop.confined().build(t)

	machines, local := threeMachines(t)
	_, httpSite := startHAProxy(t, strings.NewReplacer(local...), "")
	tcpSite := startTCPProxy(t, strings.NewReplacer(local...))
	var replicas []*log // also those that have ended; the last three run
	start := func(m sandbox) {
		replica := m.start(t, "unshare", "--mount", "sh", "-ec", withOwnEtc, "sh", executable)
		replicas = append(replicas, replica)
	}
	for _, m := range machines {
		start(m)
	}
	awaitBalancer(t, machines...)

	var clients sync.WaitGroup
	defer clients.Wait()
	counting, stopCounting := context.WithCancel(t.Context())
	defer stopCounting()
	for mode, site := range map[string]string{"http": httpSite, "tcp": tcpSite} {
		for key := range 8 {
			clients.Go(func() { count(counting, t, fmt.Sprint(site, "/count/", mode, key)) })
		}
		for range len(machines) {
			clients.Go(func() { workOnSockets(counting, t, site+"/work") })
		}
	}

	began := time.Now()
	for i := range 2 * len(machines) {
		m := machines[i%len(machines)]
		terminate(t, replicas[i])
		if code := replicas[i].AwaitExit(t); code != 0 || replicas[i].contains("before work has finished") {
			t.Errorf("%s exits with status %d, or abandons work", m.name, code)
		}
		start(m)
		awaitBalancer(t, m)
	}
	ended := time.Now()
	stopCounting()
	clients.Wait()

	for _, job := range jobs {
		printed := func(event string, at time.Time) int {
			return countPrinted(replicas, fmt.Sprintln(event, job.name, at.UTC().Format(time.RFC3339)))
		}

		// A call that begins after the deploys ends after all earlier ones.
		last := ended.Truncate(job.interval).Add(job.interval)
		wait.Until(t, "a later call of "+job.name+" has finished", func() bool { return printed("finished", last) > 0 })

		calls := 0
		for at := began.Truncate(job.interval).Add(job.interval); at.Before(last); at = at.Add(job.interval) {
			begun, finished := printed("began", at), printed("finished", at)
			if begun != 1 || finished != 1 {
				t.Errorf("the call of %s at %s has begun %d times, and finished %d times", job.name, at, begun, finished)
			}
			calls += finished
		}
		t.Logf("%s has finished %d calls", job.name, calls)
	}
}

// count posts to a URL until ctx ends. The replies must be 1, 2, 3 and so on.
func count(ctx context.Context, t *testing.T, url string) {
	client := newBrowser(true) // with a connection of its own
	defer client.CloseIdleConnections()

	n := 0
	for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
		reply, err := client.Post(url, "", nil)
		if err != nil {
			t.Error(err)
			return
		}
		body, err := io.ReadAll(reply.Body)
		reply.Body.Close()

		if n++; err != nil || string(body) != fmt.Sprint(n) {
			t.Errorf("request %d to %s: %s: %q, %v", n, url, reply.Status, body, err)
			return
		}
	}
	t.Logf("%s has answered %d requests", url, n)
}

// workOnSockets keeps a socket open until ctx ends, and opens another when its replica closes it.
// Each piece of work that begins on a socket must be saved.
func workOnSockets(ctx context.Context, t *testing.T, url string) {
	for ctx.Err() == nil {
		req, err := http.NewRequest(http.MethodGet, url, nil)
		if err != nil {
			t.Error(err)
			return
		}
		req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"work"}}
		reply, err := oldBrowser.Transport.RoundTrip(req)
		if err != nil {
			t.Error(err)
			return
		}

		keepOpen := context.AfterFunc(ctx, func() { reply.Body.Close() })
		report, _ := io.ReadAll(reply.Body)
		reply.Body.Close()
		unsaved := strings.ReplaceAll(string(report), "began saved ", "")
		if keepOpen() && (reply.StatusCode != http.StatusSwitchingProtocols || unsaved != "") {
			t.Errorf("a socket of %s has ended after %s and %q", url, reply.Status, unsaved)
			return
		}
	}
}

// TestStartInOrder starts each replica when the previous one passes /readyz?bootstrap=ok, as a
// StatefulSet with OrderedReady does. Their set-up waits for the cluster. They start twice: without
// state, and after all have lost power.
func TestStartInOrder(t *testing.T) {
	long.Test(t)
	shop := shopProgram(t)
	shop.main = substitute(t, shop.main, `addRoutes\(router\)`, "if err := node.Ready(ctx); err != nil { return err }")
	executable := shop.confined().build(t)
	machines, _ := threeMachines(t)

	for range 2 {
		var replicas []*log
		for i, m := range machines {
			replica := m.start(t, executable)
			replicas = append(replicas, replica)
			awaitOK(t, "http://"+m.health+"/readyz?bootstrap=ok")

			if code, body := get(t, "http://"+m.health+"/readyz", ""); i == 0 && code != http.StatusServiceUnavailable {
				t.Errorf("the first replica answers /readyz with %d %s", code, body)
			}
		}

		for _, m := range machines {
			awaitOK(t, "http://"+m.health+"/readyz")
			awaitOK(t, "http://"+m.addr+"/hello/ann")
		}
		for _, replica := range replicas {
			replica.Kill()
		}
	}
}

// threeMachines returns sandboxes for the README's replicas, and the replacements that point the
// configuration of a balancer to them.
func threeMachines(t *testing.T) (machines []sandbox, local []string) {
	port, healthPort := fmt.Sprint(ports.Reserve(t)), fmt.Sprint(ports.Reserve(t))
	shared := t.TempDir()
	writeReadmePeers(t, shared)

	for i, name := range []string{"alpha", "bravo", "charlie"} {
		host := fmt.Sprintf("127.0.0.%d:", i+1)
		m := sandbox{dir: t.TempDir(), name: name, addr: host + port, health: host + healthPort}
		save(t, m.dir, "peers.json", readFile(t, shared+"/peers.json"))
		machines = append(machines, m)
	}
	return machines, []string{"10.0.0.", "127.0.0.", "8080", port, "2034", healthPort}
}

// awaitBalancer waits until the machines are ready, and then as long as the manual says.
func awaitBalancer(t *testing.T, machines ...sandbox) {
	t.Helper()
	for _, m := range machines {
		awaitOK(t, "http://"+m.health+"/readyz")
	}
	time.Sleep(time.Duration(findInt(t, readFile(t, root+"/"+balancersPage), `give the balancer (\d+) s`)) * time.Second)
}

// countPrinted counts a text in the standard output of the replicas.
func countPrinted(replicas []*log, text string) (n int) {
	for _, r := range replicas {
		n += strings.Count(r.Stdout.String(), text)
	}
	return n
}
