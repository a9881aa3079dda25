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
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

// TestReadmeIsOperable runs the commands of an operator, without flags, beside the three replicas
// of the README's program. It also runs the README's ZeroMQ client, and checks the order of the group.
func TestReadmeIsOperable(t *testing.T) {
	long.Test(t)
	dir, elsewhere := t.TempDir(), t.TempDir()
	command := filepath.Join(t.TempDir(), "kith")
	run(t, root, nil, "go", "build", "-o", command, "./cmd/kith")

	// With nodes in $STATE_DIRECTORY, commands look nowhere else.
	env := []string{
		"STATE_DIRECTORY=" + t.TempDir(), "TMPDIR=" + t.TempDir(), "HOME=" + elsewhere,
		"PEERS_PATH=", "KITH_KEY_FILE=", "KITH_API=", "KITH_NODE=", "KITH_TOKEN_FILE=", "KITH_CA_FILE=",
	}
	logs := startReadme(t, dir, env)
	leader := awaitLeader(t, logs, "")
	for name, l := range logs {
		wait.Until(t, name+" serves the API", func() bool { return l.contains("serving the HTTP API") })
	}

	// Commands are repeated until the cluster has settled. Doctor may warn about a slow disk.
	kith := func(want string, args ...string) (out string) {
		t.Helper()
		matches := wait.Within(wait.Patience, func() bool {
			cmd := exec.CommandContext(t.Context(), command, args...)
			cmd.Dir, cmd.Env = elsewhere, append(os.Environ(), env...)
			text, err := cmd.CombinedOutput()
			out = string(text)
			return regexp.MustCompile(want).MatchString(out) && (err == nil || args[0] == "doctor" && !strings.Contains("\n"+out, "\nproblem"))
		})
		if !matches {
			t.Fatalf("kith %s fails, or does not print %q:\n%s", strings.Join(args, " "), want, out)
		}
		return out
	}

	kith("alpha", "status")
	kith("(?m)^ok +nodes +alpha, bravo and charlie: no problems(?s:.*)all nodes reach each other", "doctor")
	kith("wrote backup", "backup", "backup")
	kith("revision", "backup", "--verify", "backup")
	kith("service +"+leader+" +3 ", "groups")
	kith("group service: "+leader+" leads", "events")
	order := strings.Fields(kith("^"+leader+`\n\w+\n\w+\n$`, "members", "service"))

	page, token, _ := strings.Cut(strings.TrimSpace(kith("/ui#token=", "ui", "--node", "bravo")), "#token=")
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

	file := filepath.Join(dir, "peers.json")
	list, err := peers.LoadFrom(file)
	if err != nil {
		t.Fatal(err)
	}
	kith("the cluster will have 3 peers", "peers", "replace", "charlie", "--file", file,
		"--ip", "127.0.0.1", "--port", fmt.Sprint(list.Peers[2].Port), "--description", "edited")

	t.Run("ZeroMQ", func(t *testing.T) {
		script := substitute(t, firstBlock(t, "README.md", "python", ""), "6001", fmt.Sprint(list.Peers[0].Port))
		want := substitute(t, script, `(?s).*# prints: `, "")
		if got := run(t, elsewhere, nil, findPyZMQ(t), "-c", "import signal; signal.alarm(120)\n"+script); got != want {
			t.Errorf("the script prints %q, want %q", got, want)
		}
	})

	logs[leader].Kill()
	if next := awaitLeader(t, logs, leader); next != order[1] {
		t.Errorf("%s takes over, but the order was %s", next, order)
	}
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
