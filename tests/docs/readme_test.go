package docs

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

// readme is the three replicas of the README's program, on free ports.
type readme struct {
	t        *testing.T
	dir      string // has the peers file
	home     string // where the operator runs commands
	program  string
	command  string // the command kith
	env      []string
	replicas map[string]*log
}

// startReadme returns when alpha leads, and the others wait.
func startReadme(t *testing.T) *readme {
	t.Helper()
	r := &readme{
		t:        t,
		dir:      t.TempDir(),
		program:  build(t, firstBlock(t, "README.md", "go", "package ")),
		home:     t.TempDir(),
		command:  filepath.Join(t.TempDir(), "kith"),
		replicas: make(map[string]*log),
	}
	run(t, root, nil, "go", "build", "-o", r.command, "./cmd/kith")
	writeReadmePeers(t, r.dir)

	// With nodes in $STATE_DIRECTORY, commands look nowhere else.
	r.env = []string{
		"STATE_DIRECTORY=" + t.TempDir(), "TMPDIR=" + t.TempDir(), "HOME=" + r.home,
		"PEERS_PATH=", "KITH_KEY_FILE=", "KITH_API=", "KITH_NODE=", "KITH_TOKEN_FILE=", "KITH_CA_FILE=",
	}

	for _, name := range []string{"alpha", "bravo", "charlie"} {
		r.start(name)
	}
	r.awaitOrder()
	return r
}

func (r *readme) start(name string) {
	r.replicas[name] = start(r.t, r.dir, r.env, r.program, name)
}

// await waits until the current process of a replica has logged a text.
func (r *readme) await(name, text string) {
	r.t.Helper()
	wait.Until(r.t, name+" logs "+text, func() bool { return r.replicas[name].contains(text) })
}

// awaitOrder waits until alpha leads, and the group has the order that the README shows.
func (r *readme) awaitOrder() {
	r.t.Helper()
	r.await("alpha", "alpha is the leader")
	r.kith(`^alpha\nbravo\ncharlie\n$`, "members", "service")
}

// kith repeats a command until its output matches a pattern. Doctor may warn about a slow disk.
func (r *readme) kith(want string, args ...string) (out string) {
	r.t.Helper()
	matches := wait.Within(wait.Patience, func() bool {
		cmd := exec.CommandContext(r.t.Context(), r.command, args...)
		cmd.Dir, cmd.Env = r.home, append(os.Environ(), r.env...)
		text, err := cmd.CombinedOutput()
		out = string(text)
		return regexp.MustCompile(want).MatchString(out) && (err == nil || args[0] == "doctor" && !strings.Contains("\n"+out, "\nproblem"))
	})
	if !matches {
		r.t.Fatalf("kith %s fails, or does not print %q:\n%s", strings.Join(args, " "), want, out)
	}
	return out
}

// replaceAlpha ends alpha with stop, and waits until bravo has begun to lead. bravo may also have
// led before alpha did.
func (r *readme) replaceAlpha(stop func(alpha *log)) {
	r.t.Helper()
	terms := func() int { return strings.Count(r.replicas["bravo"].Stderr.String(), "bravo is the leader") }
	before := terms()

	stop(r.replicas["alpha"])
	wait.Until(r.t, "bravo takes over", func() bool { return terms() > before })
}

// TestReadme follows the README: alpha leads, bravo takes over after a kill, and alpha returns.
func TestReadme(t *testing.T) {
	long.Test(t)
	r := startReadme(t)

	r.replaceAlpha(func(alpha *log) { alpha.Kill() })
	r.await("bravo", "hello from charlie")

	r.start("alpha")
	r.awaitOrder()
	r.await("alpha", "hello from bravo")
}

// TestReadmeStopsInOrder stops the leader of the README's program as systemd and Docker do.
func TestReadmeStopsInOrder(t *testing.T) {
	long.Test(t)
	r := startReadme(t)

	r.replaceAlpha(func(alpha *log) {
		if err := alpha.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if err := alpha.Wait(); err != nil {
			t.Fatalf("after SIGTERM: %v", err)
		}
	})
}

// TestReadmeIsOperable runs the commands of an operator, without flags, beside the three replicas
// of the README's program. It also runs the README's ZeroMQ client.
func TestReadmeIsOperable(t *testing.T) {
	long.Test(t)
	r := startReadme(t)
	for name := range r.replicas {
		r.await(name, "serving the HTTP API")
	}

	r.kith("alpha", "status")
	r.kith("(?m)^ok +nodes +alpha, bravo and charlie: no problems(?s:.*)all nodes reach each other", "doctor")
	r.kith("wrote backup", "backup", "backup")
	r.kith("revision", "backup", "--verify", "backup")
	r.kith("service +alpha +3 ", "groups")
	r.kith("group service: alpha leads", "events")

	page, token, _ := strings.Cut(strings.TrimSpace(r.kith("/ui#token=", "ui", "--node", "bravo")), "#token=")
	status := strings.TrimSuffix(page, "/ui") + "/status"
	if code, body := get(t, page, ""); code != http.StatusOK || !strings.Contains(body, "<html") {
		t.Errorf("the page: %d %s", code, body)
	}
	if code, body := get(t, status, token); code != http.StatusOK || !strings.Contains(body, `"name": "bravo"`) {
		t.Errorf("with the token of the page: %d %s", code, body)
	}
	if code, _ := get(t, status, ""); code != http.StatusUnauthorized {
		t.Errorf("without the token: %d", code)
	}

	file := filepath.Join(r.dir, "peers.json")
	list, err := peers.LoadFrom(file)
	if err != nil {
		t.Fatal(err)
	}
	r.kith("the cluster will have 3 peers", "peers", "replace", "charlie", "--file", file,
		"--ip", "127.0.0.1", "--port", fmt.Sprint(list.Peers[2].Port), "--description", "edited")

	t.Run("ZeroMQ", func(t *testing.T) {
		script := substitute(t, firstBlock(t, "README.md", "python", ""), "6003", fmt.Sprint(list.Peers[2].Port))
		want := substitute(t, script, `(?s).*# prints: `, "")
		if got := run(t, r.home, nil, findPyZMQ(t), "-c", "import signal; signal.alarm(120)\n"+script); got != want {
			t.Errorf("the script prints %q, want %q", got, want)
		}
	})
}

// findPyZMQ returns a Python interpreter that has pyzmq.
func findPyZMQ(t *testing.T) string {
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		if exec.CommandContext(t.Context(), python, "-c", "import zmq").Run() == nil {
			return python
		}
	}
	need.Missing(t, "pyzmq", "python3-zmq")
	return ""
}

func get(t *testing.T, url, token string) (code int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)

	resp, err := browser.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}
