package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/gateway/unixsocket"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/provider/acomm"
	"github.com/kith-go/kith/transport"
)

// beProvider is an environment variable that makes the test binary run as the example.
const beProvider = "TEST_BINARY_IS_PROVIDER"

func TestMain(m *testing.M) {
	if os.Getenv(beProvider) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// startProvider starts the example as a process with its sockets in dir.
func startProvider(t *testing.T, dir string) *exec.Cmd {
	t.Helper()
	config := filepath.Join(dir, "config.json")
	if err := os.WriteFile(config, []byte(`{"default_priority": 40, "tasks": {"DiskInfo": {"priority": 60}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	p := exec.Command(os.Args[0], "-n", "simple", "-s", dir, "-u", "unix://"+dir+"/coordinator/alpha.sock", "-c", config)
	p.Env = append(os.Environ(), beProvider+"=1")
	p.Stdout, p.Stderr = t.Output(), t.Output()
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.Process.Kill()
		_ = p.Wait()
	})
	return p
}

// startCluster starts nodes alpha and bravo. alpha serves sockets in dir, and HTTP at the returned URL.
func startCluster(t *testing.T) (bravo *kith.Node, dir, url string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "kith") // sockets need short names
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	cluster := kithtest.Start(t, 2, kithtest.Options{})
	entry := httptest.NewUnstartedServer(nil).Listener
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() {
		served <- unixsocket.Serve(ctx, cluster.Node("alpha"), unixsocket.Options{Dir: dir, HTTP: entry})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return cluster.Node("bravo"), dir, "http://" + entry.Addr().String()
}

// awaitTasks blocks until node can call all tasks of the example, which become known one by one.
func awaitTasks(t *testing.T, node *kith.Node) {
	t.Helper()
	for _, task := range []string{"CPUInfo", "DiskInfo", "SystemStatus", "StreamEcho", "DelayedResp"} {
		wait.Until(t, "a node handles "+task, func() bool { return isHandled(t, node, task) })
	}
}

// isHandled calls a task without arguments.
func isHandled(t *testing.T, node *kith.Node, task string) bool {
	_, err := node.Call(t.Context(), task, nil)
	return !errors.Is(err, transport.ErrNoHandler)
}

func TestTasksAreFunctions(t *testing.T) {
	node, dir, _ := startCluster(t)
	p := startProvider(t, dir)
	awaitTasks(t, node)
	for _, test := range [][3]string{
		{"SystemStatus", `{"guest_id":"a"}`, `{"cpus":[{"processor":0,"mhz":2600},{"processor":1,"mhz":2600}],"disks":[{"Device":"vda1","Size":10737418240}]}`},
		{"CPUInfo", `{"guest_id":"a"}`, `[{"processor":0,"mhz":2600},{"processor":1,"mhz":2600}]`},
		{"StreamEcho", `{"a":[1]}`, `{"a":[1]}`},
	} {
		if got, err := node.Call(t.Context(), test[0], []byte(test[1])); err != nil || string(got.Body) != test[2] {
			t.Errorf("%s returned %s, %v", test[0], got.Body, err)
		}
	}
	for task, want := range map[string]string{"CPUInfo": "missing guest_id", "DelayedResp": "delay must be positive"} {
		_, err := node.Call(t.Context(), task, nil)
		if remote, ok := errors.AsType[*transport.RemoteError](err); !ok || remote.Text != want {
			t.Errorf("%s: %v", task, err)
		}
	}
	for _, socket := range []string{"CPUInfo/40-simple.sock", "DiskInfo/60-simple.sock"} {
		if _, err := os.Lstat(filepath.Join(dir, socket)); err != nil {
			t.Error(err)
		}
	}

	if err := p.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := p.Wait(); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
	if left, _ := filepath.Glob(dir + "/*/*-simple.sock"); len(left) > 0 {
		t.Errorf("the provider has left %q", left)
	}
}

// The caller of a task whose provider is killed gets an error soon. A new provider replaces the sockets.
func TestProviderKilled(t *testing.T) {
	node, dir, _ := startCluster(t)
	for range 2 {
		p := startProvider(t, dir)
		awaitTasks(t, node)
		failed := make(chan error, 1)
		go func() {
			_, err := node.Call(t.Context(), "DelayedResp", []byte(`{"delay":600}`))
			failed <- err
		}()
		wait.Until(t, "the call is in progress", func() bool {
			return slices.ContainsFunc(node.MessageStats().Peers, func(peer transport.PeerStats) bool {
				return peer.Name == "alpha" && peer.InFlight > 1 // the other one follows alpha's handlers
			})
		})
		if err := p.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := <-failed; err == nil {
			t.Error("a killed provider has answered")
		}
		wait.Until(t, "no node handles the task", func() bool { return !isHandled(t, node, "CPUInfo") })
	}
}

// A client outside of the machine gets the response at its HTTP hook, and reads the stream through the coordinator.
func TestHTTPClient(t *testing.T) {
	node, dir, coordinator := startCluster(t)
	startProvider(t, dir)
	awaitTasks(t, node)
	responses := make(chan *acomm.Response, 1)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := new(acomm.Response)
		if err := json.NewDecoder(r.Body).Decode(response); err != nil {
			t.Error(err)
		}
		_ = json.NewEncoder(w).Encode(&acomm.Response{})
		responses <- response
	}))
	defer hook.Close()
	req, err := acomm.NewRequest("StreamEcho", hook.URL, "hello", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := json.Marshal(req)
	if err != nil {
		t.Fatal(err)
	}
	ack, err := http.Post(coordinator, "application/json", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	ack.Body.Close()
	response := <-responses
	if response.Error != nil || response.ID != req.ID || response.StreamURL == nil || !strings.HasPrefix(response.StreamURL.String(), coordinator) {
		t.Fatalf("got %+v", response)
	}
	var data bytes.Buffer
	if err := acomm.Stream(&data, response.StreamURL); err != nil || data.String() != `"hello"` {
		t.Errorf("the stream has %q, %v", &data, err)
	}
}
