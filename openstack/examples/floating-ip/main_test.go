package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith/openstack/internal/cloudtest"
	"github.com/kith-go/kith/peers"
)

// runExample is the variable that makes the test binary run the example.
const runExample = "TEST_BINARY_IS_EXAMPLE"

const address = "203.0.113.7"

func TestMain(m *testing.M) {
	if os.Getenv(runExample) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends this process when the test's process has ended
		io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

// instance is a process that runs the example.
type instance struct {
	cmd   *exec.Cmd
	ready chan bool // closed when it has printed that
}

// start runs a replica, which sends its name to serving when it begins to serve.
func start(t *testing.T, dir, name string, cloud *cloudtest.Cloud, serving chan<- string) *instance {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	r := &instance{exec.Command(self, "-name", name, "-address", address), make(chan bool)}
	r.cmd.Dir = dir
	r.cmd.Env = append(os.Environ(), runExample+"=1", "PEERS_PATH="+filepath.Join(dir, "peers.json"), "STATE_DIRECTORY="+dir, "OS_CLOUD=")
	for key, value := range cloud.Environment() {
		r.cmd.Env = append(r.cmd.Env, key+"="+value)
	}
	r.cmd.Stderr = t.Output()
	output, err := r.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			switch lines.Text() {
			case name + " is ready":
				close(r.ready)
			case name + " serves at " + address:
				serving <- name
			}
		}
	}()
	t.Cleanup(r.kill)
	return r
}

// kill ends the process with SIGKILL.
func (r *instance) kill() {
	r.cmd.Process.Kill() // an error means that it has ended
	r.cmd.Wait()
}

// TestAddressMoves: whenever the replica that serves is killed, another one gets the address and serves.
func TestAddressMoves(t *testing.T) {
	cloud := cloudtest.New()
	cloud.Serve(t)
	cloud.AddFloatingIP(address, "web")
	dir, network := t.TempDir(), cloudtest.Loopback(t)
	list := &peers.Peers{}
	for i, name := range []string{"alpha", "bravo", "charlie"} {
		p := &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: network(i + 1), Port: 6000}
		cloud.AddPort(name, p.IPAddr)
		list.Peers = append(list.Peers, p)
	}
	if err := list.Dump(filepath.Join(dir, "peers.json")); err != nil {
		t.Fatal(err)
	}
	serving := make(chan string, 10)
	replicas := make(map[string]*instance)
	for _, p := range list.Peers {
		replicas[p.Name] = start(t, dir, p.Name, cloud, serving)
	}
	await := func() string {
		t.Helper()
		select {
		case name := <-serving:
			if ip := cloud.FloatingIP(address); ip.PortID == nil || *ip.PortID != "port-"+name {
				t.Errorf("%s serves, and the address is %+v", name, ip)
			}
			return name
		case <-time.After(time.Minute):
			t.Fatal("no replica serves")
			return ""
		}
	}
	leader := await()
	for range 5 {
		for name, r := range replicas {
			select {
			case <-r.ready:
			case <-time.After(time.Minute):
				t.Fatalf("%s is not ready", name)
			}
		}
		killed := time.Now()
		replicas[leader].kill()
		next := await()
		moved := cloud.FloatingIP(address).Associations
		t.Logf("%s was killed, %s has the address after %v and serves after %v",
			leader, next, moved[len(moved)-1].Time.Sub(killed).Round(time.Millisecond), time.Since(killed).Round(time.Millisecond))
		replicas[leader] = start(t, dir, leader, cloud, serving)
		leader = next
	}
}
