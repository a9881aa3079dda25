package main

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
)

func TestRefusedRestoreLeavesNoMark(t *testing.T) {
	backup, parent := need.Baseline(t, "../../testdata/0.9.0/backup"), t.TempDir()
	wantEntries := func(n int) {
		t.Helper()
		if entries, err := os.ReadDir(parent); err != nil || len(entries) != n {
			t.Fatalf("the directory has %v, %v", entries, err)
		}
	}

	state := filepath.Join(parent, "kith", "alpha")
	for _, dir := range []string{parent, state} {
		cli(t, "restore", backup, "--dir", dir, "--name", "alpha").want(t, exitUsage, "nothing was changed")
		cli(t, "recover", "--dir", dir, "--yes").want(t, exitFailed)
		wantEntries(0)
	}

	// A node without --dir has run here, so the errors name its directory.
	if err := os.MkdirAll(state, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := statedir.Claim(disk.System{}, state, statedir.Node{Name: "alpha"}); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"restore", backup, "--name", "alpha", "--replace"}, {"recover"}, {"reset"}} {
		cli(t, append(args, "--dir", parent, "--yes")...).want(t, exitFailed, state)
		wantEntries(1)
	}
}

// A restore brings back clients that were removed since the backup, and jobs that have run since.
func TestRestoreNamesClientsAndJobs(t *testing.T) {
	t.Parallel()
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	srv := httptest.NewServer(httpapi.New(node, httpapi.Options{Open: true}))
	t.Cleanup(srv.Close)

	backup := filepath.Join(t.TempDir(), "backup")
	for _, args := range [][]string{{"clients", "add", "desk"}, {"jobs", "add", "mail", "1"}, {"jobs", "add", "mail", "2"}, {"backup", backup}} {
		cli(t, append(args, "--api", srv.Listener.Addr().String())...).want(t, exitOK)
	}
	cli(t, "restore", backup, "--dir", filepath.Join(t.TempDir(), "state"), "--name", "alpha", "--yes").
		want(t, exitOK, "admits the ZeroMQ clients desk", "2 jobs will run", "mail")
}

// A node cannot recognize a restore that it may not read, so the command has to warn.
func TestRestoreBelowOtherUser(t *testing.T) {
	backup, parent := need.Baseline(t, "../../testdata/0.9.0/backup"), t.TempDir()
	if err := os.Chown(parent, 12345, 12345); err != nil {
		t.Skip("needs root:", err)
	}

	top := filepath.Join(parent, "shop")
	cli(t, "restore", backup, "--dir", filepath.Join(top, "alpha"), "--name", "alpha", "--yes").
		want(t, exitOK, "`chown -R 12345 "+top+"`")
}

// A node without --dir stops beside a restore in the parent, and uses one in its own directory, also
// if it has no list and would otherwise wait for the expected nodes.
func TestRestoreWithoutDir(t *testing.T) {
	long.Test(t)
	t.Parallel()
	needSignals(t)
	self := peers.Peer{IPAddr: "127.0.0.1", Port: ports.Reserve(t)}
	agent := []string{"agent", "--json", "--http", "127.0.0.1:0", "--name", "alpha", "--insecure"}

	old, backup := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	list := fmt.Sprintf(`{"replicas": [{"pid": 1, "name": "alpha", "ip_address": "127.0.0.1", "port": %d}]}`, self.Port)
	if err := os.WriteFile(filepath.Join(old, "peers.json"), []byte(list), 0o600); err != nil {
		t.Fatal(err)
	}
	p := launch(t, old, append(agent, "--dir", "state")...)
	api := p.ready(t).HTTP
	cli(t, "set", "motd", "hello", "--api", api).want(t, exitOK)
	wait.Until(t, "a backup has the agreed list", func() bool {
		cli(t, "backup", backup, "--api", api).want(t, exitOK)
		text, _ := os.ReadFile(backup)
		return strings.Contains(string(text), "ip_address")
	})
	p.signal(t, syscall.SIGTERM)
	p.wait(t)

	home := t.TempDir()
	parent, own := filepath.Join(home, ".state"), filepath.Join(home, ".state", "kith", "alpha")
	agent = append(agent, "--join", self.ControlEndpoint(), "--expect", "3")
	cli(t, "restore", backup, "--dir", parent, "--name", "alpha", "--yes").want(t, exitOK)
	if p := launch(t, home, agent...); p.wait(t) != exitFailed || !strings.Contains(p.err.String(), own) {
		t.Fatalf("beside the restore: %s", p.err)
	}

	cli(t, "restore", backup, "--dir", own, "--name", "alpha", "--yes").want(t, exitOK)
	cli(t, "get", "motd", "--api", launch(t, home, agent...).ready(t).HTTP).want(t, exitOK, "hello")
}
