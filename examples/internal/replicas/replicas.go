// Package replicas runs an example as real processes, for its test. Each process is the test binary,
// which [Main] turns into the example. Tests read what a [Process] prints, and can kill, pause and
// terminate it.
package replicas

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/peers"
)

// timeout is how long a test waits for a condition.
const timeout = 60 * time.Second

// runExample is the environment variable that makes the test binary run the example.
const runExample = "TEST_BINARY_IS_EXAMPLE"

// Main is the body of an example's TestMain. It runs the tests of m and exits, or, in a process that
// a test has started, runs main.
func Main(m *testing.M, main func()) {
	if os.Getenv(runExample) == "" {
		leak.Main(m)
	}
	go func() { // ends this process when the test's process has ended
		io.Copy(io.Discard, os.NewFile(parentPipe, "parent"))
		os.Exit(1)
	}()
	main()
}

// Cluster is a peers file on the loopback interface.
type Cluster struct {
	t        testing.TB
	dir      string
	contacts []string // the control addresses of the peers
}

// New writes a peers.json with these names and free ports. All processes of the cluster are killed
// when the test ends, and their output is logged if the test has failed. New skips the test on
// systems without signals.
func New(t testing.TB, names ...string) *Cluster {
	t.Helper()
	list := &peers.Peers{}
	for i, name := range names {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: "127.0.0.1"})
	}
	return newCluster(t, list)
}

// Loopback is [New] with the peers of testdata/peers/loopback.json: alpha, bravo and charlie.
func Loopback(t testing.TB) *Cluster {
	t.Helper()
	list, err := peers.LoadFrom("../../testdata/peers/loopback.json")
	if err == nil {
		err = list.Validate()
	}
	if err != nil {
		t.Fatal(err)
	}
	return newCluster(t, list)
}

func newCluster(t testing.TB, list *peers.Peers) *Cluster {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("this system cannot send signals to processes")
	}

	c := &Cluster{t: t, dir: t.TempDir()}
	for _, p := range list.Peers {
		p.Port = ports.Reserve(t)
		p.ControlPort = p.Port + ports.ControlOffset
		c.contacts = append(c.contacts, p.ControlEndpoint())
	}

	text, err := json.Marshal(list)
	if err == nil {
		err = os.WriteFile(filepath.Join(c.dir, "peers.json"), text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Contacts returns the control addresses of the peers, as Config.Join takes them.
func (c *Cluster) Contacts() string { return strings.Join(c.contacts, ",") }

// Start starts the example as the replica with this name. It does not wait until the replica is
// ready.
func (c *Cluster) Start(name string, args ...string) *Process {
	c.t.Helper()
	return c.Run(name, append([]string{"-name", name}, args...)...)
}

// AwaitAPI waits until the replica with this name has started its node and its API.
func (c *Cluster) AwaitAPI(name string) {
	c.t.Helper()
	Await(c.t, name+" serves its API", func() bool {
		files, _ := filepath.Glob(filepath.Join(c.dir, "*", name, "http.url"))
		return len(files) > 0
	})
}

// Await calls ok repeatedly until it returns true, and fails the test after a minute. It must be
// called from the test's goroutine.
func Await(t testing.TB, what string, ok func() bool) {
	t.Helper()
	if !wait.Within(timeout, ok) {
		t.Fatalf("timed out waiting until %s", what)
	}
}

// environment returns the environment variables of the example.
func environment(dir string) []string {
	return []string{
		runExample + "=1", "KITH_STANDALONE=1", "HOME=" + dir, "PATH=" + os.Getenv("PATH"),
		"PEERS_PATH=" + filepath.Join(dir, "peers.json"), fmt.Sprintf("STATE_DIRECTORY=%s", dir),
	}
}
