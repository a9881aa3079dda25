package programs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/kv"
)

// machine is a temporary directory with a user's home, in which nodes find their files by themselves.
// Its programs run in real time, so they record no times.
type machine struct {
	*recorder
	dir   string
	ports []uint16
}

func newMachine(t *testing.T) *machine {
	m := &machine{recorder: record(t)}
	for range 4 {
		m.ports = append(m.ports, ports.Reserve(t))
	}

	// The nodes of root would keep their state in /var/lib.
	if os.Geteuid() == 0 {
		const nobody = 65534
		m.must(syscall.Seteuid(nobody))
		t.Cleanup(func() { m.must(syscall.Seteuid(0)) })
		t.Setenv("TMPDIR", "/tmp")
	}

	var err error
	m.dir, err = os.MkdirTemp("", "kith-programs-")
	m.must(err)
	t.Cleanup(func() { os.RemoveAll(m.dir) })

	m.logIn("home")
	return m
}

// logIn sets the home directory.
func (m *machine) logIn(home string) {
	m.must(os.MkdirAll(filepath.Join(m.dir, home), 0o700))
	m.t.Setenv("HOME", filepath.Join(m.dir, home))
}

// install writes the key and a peers file of alpha and bravo to a directory.
func (m *machine) install(dir, label, key string, ports []uint16) {
	dir = filepath.Join(m.dir, dir)
	m.must(os.MkdirAll(dir, 0o700))
	m.must(os.WriteFile(filepath.Join(dir, "key"), []byte(key), 0o600))
	m.must(os.WriteFile(filepath.Join(dir, "peers.json"), fmt.Appendf(nil, `{"info": {"cluster": %q}, "replicas": [
		{"pid": 1, "name": "alpha", "ip_address": "127.0.0.1", "port": %d},
		{"pid": 2, "name": "bravo", "ip_address": "127.0.0.1", "port": %d}]}`, label, ports[0], ports[1]), 0o600))
}

// start runs both nodes in a working directory, and checks how often their cluster has run before.
func (m *machine) start(dir string, earlierRuns int) {
	m.must(os.Chdir(filepath.Join(m.dir, dir)))
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Minute)
	defer cancel()

	nodes, errs := make([]*kith.Node, 2), make([]error, 2)
	var starts sync.WaitGroup
	for i, name := range []string{"alpha", "bravo"} {
		starts.Go(func() {
			if nodes[i], errs[i] = kith.Start(ctx, kith.Config{Name: name, Logger: slog.New(slog.DiscardHandler)}); errs[i] == nil {
				errs[i] = nodes[i].Ready(ctx)
			}
		})
	}
	starts.Wait()
	m.must(errors.Join(errs...))
	defer nodes[0].Close()
	defer nodes[1].Close()

	runs, err := nodes[0].KV().Get(ctx, "runs")
	if !errors.Is(err, kv.ErrNotFound) {
		m.must(err)
	}
	if len(runs.Value) != earlierRuns {
		m.check(fmt.Errorf("the cluster in %s has the data of %d runs, not of %d", dir, len(runs.Value), earlierRuns))
	}

	_, err = nodes[0].KV().Set(ctx, "runs", make([]byte, earlierRuns+1))
	m.check(err)
}

// Two services share the user, the key and the names of their nodes. Labels and ports keep them apart.
func TestTwoServicesOfOneUser(t *testing.T) {
	m, key := newMachine(t), kith.NewKey()
	m.install("shop", "shop", key, m.ports[:2])
	m.install("mailer", "mailer", key, m.ports[2:])

	m.start("shop", 0)
	m.start("mailer", 0)
	m.start("shop", 1)
}

// Each release has a directory of its own, and the second has other ports. Then the home moves.
func TestReleasesInNewDirectories(t *testing.T) {
	m, key := newMachine(t), kith.NewKey()
	m.install("home/v1", "shop", key, m.ports[:2])
	m.start("home/v1", 0)

	m.install("home/v2", "shop", key, []uint16{m.ports[0], m.ports[2]})
	m.start("home/v2", 1)

	m.must(os.Rename(filepath.Join(m.dir, "home"), filepath.Join(m.dir, "volume")))
	m.logIn("volume")
	m.start("volume/v2", 2)
}

// Each job of a build server has a new cluster, with a label and a key of its own, on the same ports.
// The last job reuses a workspace.
func TestClusterForEachJob(t *testing.T) {
	m := newMachine(t)
	for job, workspace := range []string{"first", "second", "first"} {
		m.install(workspace, fmt.Sprint("job-", job), kith.NewKey(), m.ports)
		m.start(workspace, 0)
	}
}

// A test suite keeps its state apart from that of the developer's own cluster.
func TestStateHomeOfTestSuite(t *testing.T) {
	m := newMachine(t)
	m.install("shop", "shop", kith.NewKey(), m.ports)
	m.start("shop", 0)

	t.Setenv("XDG_STATE_HOME", filepath.Join(m.dir, "scratch"))
	m.start("shop", 0)

	t.Setenv("XDG_STATE_HOME", "")
	m.start("shop", 1)
}
