package main

import (
	"context"
	"encoding/json"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/transport"
)

// examinedNode is a node that examines itself, the only one of its cluster.
type examinedNode struct {
	*fakeNode
	checkup kith.Checkup
}

func (f examinedNode) RequestAll(context.Context, string, []byte, ...transport.CallOption) iter.Seq2[transport.Message, error] {
	return func(yield func(transport.Message, error) bool) {
		f.checkup.Time = time.Now()
		body, err := json.Marshal(f.checkup)
		yield(transport.Message{Peer: f.status.Name, Body: body}, err)
	}
}

// emptyReplica is a replica that has no state yet.
type emptyReplica struct{ remote.Replica }

func (emptyReplica) Context() context.Context        { return context.Background() }
func (emptyReplica) View(func(*state.Machine)) error { return kith.ErrNotMember }

func TestDoctor(t *testing.T) {
	f := examinedNode{newFakeNode(), kith.Checkup{
		Status: kith.Status{Name: "alpha", Version: "0.3.0"}, Consensus: &kith.ConsensusStatus{State: "leader", Leader: "alpha"},
	}}
	api := serveNode(t, f)
	r := cli(t, "doctor", "--api", api).want(t, exitOK, "ok", "connections", "clocks", "versions", "0.3.0")
	if strings.Contains(r.out, "warning") {
		t.Errorf("a warning:\n%s", r.out)
	}
	f.checkup.Status.Findings = []kithtype.Finding{ // as 0.13.0 sends it
		{Level: "problem", About: "nodes", Code: "node-out", Subject: "alpha", Text: "its state is lost", Cause: "its state is lost"},
	}
	api = serveNode(t, f)
	r = cli(t, "doctor", "--api", api).want(t, exitUnhealthy)
	if !strings.HasPrefix(r.out, "problem  nodes") || !strings.Contains(r.out, "alpha: its state is lost") {
		t.Errorf("the problem is not the first line:\n%s", r.out)
	}
	if d := decode[httpapi.Diagnosis](t, cli(t, "doctor", "--json", "--api", api).want(t, exitUnhealthy).out); d.Healthy || len(d.Findings) < 5 || len(d.Checkups) != 1 {
		t.Errorf("%+v", d)
	}
}

// A node with a list server has no copy until that answers, and restarts with the list of its last run.
func TestDoctorLeavesMissingFileToNode(t *testing.T) {
	dir := t.TempDir()
	writePeers(t, dir, "alpha") // for the key
	missing := filepath.Join(dir, "copy.json")
	api := serveNode(t, examinedNode{newFakeNode(), kith.Checkup{
		Status: kith.Status{Name: "alpha", PeersPath: missing}, Consensus: &kith.ConsensusStatus{State: "leader", Leader: "alpha"},
	}})

	cli(t, "doctor", "--api", api).want(t, exitOK, "key can be used")
	cli(t, "doctor", "--api", api, "--peers", missing).want(t, exitUnhealthy, "no node can start with it")
}

// TestDoctorWithoutAgent: the files and the ports are examined without an agent, too.
func TestDoctorWithoutAgent(t *testing.T) {
	dir := t.TempDir()
	file := writePeers(t, dir, "alpha", "bravo")
	unused := ports.Addr(t)
	doctor := func(code int, words ...string) {
		t.Helper()
		cli(t, "doctor", "--api", unused, "--peers", file).want(t, code, append(words, "no agent answers at http://"+unused)...)
	}
	doctor(exitUnhealthy, "peers.json is valid, with 2 peers", filepath.Join(dir, "key")+" can be used", "alpha does not run: nothing listens at 127.0.0.1:",
		"systemctl start kith", "bravo does not run")
	for _, tt := range []struct {
		name, file, content string
		mode                os.FileMode
		words               []string
	}{
		{"an exposed key", "key", read(t, filepath.Join(dir, "key")), 0o644, []string{"problem", "chmod 600"}},
		{"a damaged key", "key", "kith1-x", 0o600, []string{"problem", "no node can start with it"}},
		{"an invalid list", "peers.json", `{"replicas":[{"pid":1}]}`, 0o600, []string{"problem", "kith peers validate " + file}},
	} {
		path := filepath.Join(dir, tt.file)
		before := read(t, path)
		write(t, path, tt.content)
		if err := os.Chmod(path, tt.mode); err != nil {
			t.Fatal(err)
		}
		t.Log(tt.name)
		doctor(exitUnhealthy, tt.words...)
		write(t, path, before)
		if err := os.Chmod(path, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDoctorFindsSickNode examines three processes, of which one is killed, and then runs with another key.
func TestDoctorFindsSickNode(t *testing.T) {
	long.Test(t)
	needSignals(t)
	dir := t.TempDir()
	file := writePeers(t, dir, "alpha", "bravo", "charlie")
	agent := func(name string, flags ...string) *program {
		return launch(t, dir, append([]string{"agent", "--name", name, "--dir", name, "--http", "127.0.0.1:0", "--http-open", "--json"}, flags...)...)
	}
	alpha, bravo, charlie := agent("alpha"), agent("bravo"), agent("charlie")
	alpha.ready(t)
	bravo.ready(t)
	charlie.ready(t)
	api := "unix:" + filepath.Join(dir, "alpha", "http.sock")
	diagnose := func(want string, healthy bool) {
		t.Helper()
		wait.Until(t, "the doctor says: "+want, func() bool {
			r := cli(t, "doctor", "--api", api, "--peers", file)
			return strings.Contains(r.out, want) && (healthy || r.code == exitUnhealthy)
		})
	}
	diagnose("all nodes reach each other on all ports", true)
	diagnose("1 of them may fail", true)

	charlie.Kill()
	charlie.wait(t)
	diagnose("charlie does not run: nothing listens at ", false)
	diagnose("charlie is not answering; if one more voter fails, writes stop", false)
	wait.Until(t, "the timeline has the failure", func() bool {
		return strings.Contains(cli(t, "events", "--api", api).out, "charlie does not answer any more")
	})

	cli(t, "keygen", "--output", filepath.Join(dir, "other")).want(t, exitOK)
	agent("charlie", "--key-file", "other").ready(t)
	diagnose("has another cluster key than alpha and bravo. Restart the node there after you have copied the right key with: `scp ", false)
	cli(t, "doctor", "--api", ports.Addr(t), "--peers", file).want(t, exitUnhealthy, "charlie at ", "has another cluster key than ")
}
