package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

// systemService is the agent alpha, with the shell of its operator. That shell is in an empty
// directory, and knows only the service's state directory.
type systemService struct {
	*program
	api string
	env map[string]string
}

func startService(t *testing.T, setting string) systemService {
	dir := t.TempDir()
	agent := launchWith(t, dir, func(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, setting) },
		"agent", "--json", "--name", "alpha", "--http", "127.0.0.1:0")

	workdir(t, "")
	return systemService{agent, agent.ready(t).HTTP, map[string]string{"STATE_DIRECTORY": filepath.Join(dir, ".state")}}
}

func (s systemService) run(t *testing.T, command string, args ...string) result {
	return cliWith(t, "", s.env, append(strings.Fields(command), args...)...)
}

func TestEditBesideServiceNamesItsFile(t *testing.T) {
	long.Test(t)
	s := startService(t, "PEERS_PATH="+writePeers(t, t.TempDir(), "alpha"))

	const want = "repeat the command with --file"
	for _, step := range []struct {
		command string
		fails   bool
	}{
		{"peers remove alpha", true},
		{"peers replace alpha --ip 127.0.0.1 --port 6000", true},
		{"peers add delta --ip 127.0.0.1 --port 6000", false}, // creates a file
		{"peers add echo --ip 127.0.0.1 --port 6001", false},
		{"peers remove alpha", true},
	} {
		r := s.run(t, step.command)
		if text := r.out + r.err; (r.code != exitOK) != step.fails || !strings.Contains(text, want) || strings.Contains(text, "make one") {
			t.Errorf("%s: code %d, want %q in\n%s", step.command, r.code, want, text)
		}
	}
}

// A machine with a URL has no file to edit, and kith status advises these commands there.
func TestEditBesideServerChangesCluster(t *testing.T) {
	long.Test(t)
	lists := t.TempDir()
	writePeers(t, lists, "alpha")
	server := httptest.NewServer(http.FileServer(http.Dir(lists)))
	defer server.Close()
	s := startService(t, "PEERS_SYNC_URL="+server.URL+"/peers.json")
	s.run(t, "set motd hello").want(t, exitOK)

	s.run(t, "peers add delta --ip 127.0.0.1 --port 6000").want(t, exitOK, "will have 2 peers", "make the same change at "+server.URL)
	s.run(t, "peers remove delta").want(t, exitOK, "will have 1 peer,")
	if _, err := os.Stat("peers.json"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the commands have created a file: %v", err)
	}

	t.Log("a file that the search finds may be meant instead")
	writePeers(t, ".", "alpha")
	s.run(t, "peers add delta --ip 127.0.0.1 --port 6000").want(t, exitOK, "wrote", "from the server "+server.URL, "add --node alpha")
}

// An edit of the file alone would report success, and change nothing in the cluster.
func TestEditWaitsForSlowNode(t *testing.T) {
	long.Test(t)
	needSignals(t)
	file := writePeers(t, t.TempDir(), "alpha")
	s := startService(t, "PEERS_PATH="+file)
	s.run(t, "set motd hello").want(t, exitOK)

	for i, api := range []string{"", s.api} {
		s.env["KITH_API"] = api
		if err := s.Pause(); err != nil {
			t.Fatal(err)
		}
		defer time.AfterFunc(agentTimeout+time.Second, func() { s.Resume() }).Stop()

		s.run(t, fmt.Sprintf("peers add new-%d --ip 127.0.0.1 --port 600%[1]d --file", i), file).want(t, exitOK, "the cluster will have")
	}
}

func TestEditBesideStoppedServiceNamesItsList(t *testing.T) {
	workdir(t, "")
	state := t.TempDir()
	path := filepath.Join(state, "peers.json")
	write(t, path, `{"replicas": [{"pid": 1, "name": "alpha", "ip_address": "127.0.0.1", "port": 6000}]}`)

	env := map[string]string{"STATE_DIRECTORY": state, "KITH_API": "unix:" + filepath.Join(state, "none")}
	cliWith(t, "", env, "peers", "add", "delta", "--ip", "127.0.0.1", "--port", "6001").want(t, exitOK, path, "PEERS_SYNC_URL")
}
