package main

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// An operator's shell has only the state directory of a service. Edits say where its list is.
func TestEditBesideServiceNamesItsList(t *testing.T) {
	long.Test(t)
	for _, source := range []string{"file", "server"} {
		t.Run(source, func(t *testing.T) {
			dir := t.TempDir()
			file, state := writePeers(t, t.TempDir(), "alpha"), filepath.Join(dir, ".state")
			setting, want := "PEERS_PATH="+file, "repeat the command with --file"
			if source == "server" {
				server := httptest.NewServer(http.FileServer(http.Dir(filepath.Dir(file))))
				defer server.Close()
				setting, want = "PEERS_SYNC_URL="+server.URL+"/peers.json", "from the server "+server.URL
			}
			launchWith(t, dir, func(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, setting) },
				"agent", "--json", "--name", "alpha", "--http", "127.0.0.1:0").ready(t)

			workdir(t, "")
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
				r := cliWith(t, "", map[string]string{"STATE_DIRECTORY": state}, strings.Fields(step.command)...)
				if text := r.out + r.err; (r.code != exitOK) != step.fails || !strings.Contains(text, want) || strings.Contains(text, "make one") {
					t.Errorf("%s: code %d, want %q in\n%s", step.command, r.code, want, text)
				}
			}
		})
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
