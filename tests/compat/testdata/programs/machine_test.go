package programs

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/ports"
)

// serviceUser runs the nodes if the test runs as root, whose state would be in /var/lib.
const serviceUser = 65534

var nodeNames = []string{"alpha", "bravo", "charlie", "delta", "echo", "foxtrot", "golf"}

// machine is a temporary directory with a user's home, in which nodes find their files by themselves.
// Its programs run in real time, so they record no times.
type machine struct {
	*recorder
	dir     string
	address string
	ports   []uint16
}

func newMachine(t *testing.T) *machine {
	m := &machine{recorder: record(t), address: "127.0.0.1"}
	for range nodeNames {
		m.ports = append(m.ports, ports.Reserve(t))
	}
	if os.Geteuid() == 0 {
		t.Setenv("TMPDIR", "/tmp") // which serviceUser can enter
	}

	m.reset()
	return m
}

// newHost returns a machine that also has an empty /etc, and an address other than loopback.
// TestPrograms provides these for the programs whose names begin with TestHost.
func newHost(t *testing.T) *machine {
	m := newMachine(t)
	if m.address = os.Getenv("PROGRAMS_HOST"); m.address == "" {
		t.Fatal("this program must run in namespaces of its own")
	}
	return m
}

// reset continues with a new directory and home.
func (m *machine) reset() {
	dir, err := os.MkdirTemp("", "kith-programs-")
	m.must(err)
	m.t.Cleanup(func() { os.RemoveAll(dir) })

	m.dir = dir
	m.own(dir)
	m.logIn("home")
}

// own gives a file to the user of the nodes.
func (m *machine) own(path string) {
	if os.Geteuid() == 0 {
		m.must(os.Chown(path, serviceUser, serviceUser))
	}
}

// mkdir returns the path of a directory of that user.
func (m *machine) mkdir(dir string) string {
	dir = filepath.Join(m.dir, dir)
	m.must(os.MkdirAll(dir, 0o700))
	m.own(dir)
	return dir
}

// write writes a file of that user.
func (m *machine) write(path, text string) {
	m.must(os.WriteFile(path, []byte(text), 0o600))
	m.own(path)
}

// logIn sets the home directory.
func (m *machine) logIn(home string) { m.t.Setenv("HOME", m.mkdir(home)) }

// list returns a peers file with an entry for each port. The label may be empty.
func (m *machine) list(label string, ports []uint16) string {
	var entries []string
	for i, port := range ports {
		entries = append(entries, fmt.Sprintf(`{"pid": %d, "name": %q, "ip_address": %q, "port": %d}`, i+1, nodeNames[i], m.address, port))
	}
	return fmt.Sprintf(`{"info": {"cluster": %q}, "replicas": [%s]}`, label, strings.Join(entries, ","))
}

// install writes the key, and a peers file with the first three ports, to a directory.
func (m *machine) install(dir, label, key string, ports []uint16) {
	m.write(filepath.Join(m.mkdir(dir), "key"), key)
	m.write(filepath.Join(m.mkdir(dir), "peers.json"), m.list(label, ports[:3]))
}

// releases returns the binaries of the releases with which this version is compared. A release gets
// its own.
func releases() []string { return filepath.SplitList(os.Getenv("PROGRAMS_RELEASES")) }

// launch runs a service once, in a process of a binary and in a working directory.
func (m *machine) launch(binary, dir string, s serviceSettings) (seen serviceRun, _ error) {
	settings, _ := json.Marshal(s)
	var stderr strings.Builder
	cmd := exec.CommandContext(m.t.Context(), binary)
	cmd.Dir, cmd.Stderr = m.mkdir(dir), &stderr
	cmd.Env = append(cmd.Environ(), serviceVariable+"="+string(settings))

	output, err := cmd.Output()
	if err != nil {
		return seen, fmt.Errorf("the service in %s: %w: %s", dir, err, &stderr)
	}
	err = json.Unmarshal(output, &seen)
	return seen, err
}

// start is startWith for a service without settings.
func (m *machine) start(dir string, earlierRuns int) {
	m.startWith(dir, serviceSettings{}, earlierRuns)
}

// startWith runs a service of this version. It checks how often its cluster has run before, and
// reports what kith doctor says.
func (m *machine) startWith(dir string, s serviceSettings, earlierRuns int) serviceRun {
	seen, err := m.launch(os.Args[0], dir, s)
	m.must(err)

	if seen.EarlierRuns != earlierRuns {
		err = fmt.Errorf("the cluster in %s has the data of %d runs, not of %d", dir, seen.EarlierRuns, earlierRuns)
	}
	m.check(err)
	m.note(func(r *report) { r.Findings = append(r.Findings, seen.Findings...) })
	return seen
}

// upgrade runs a service with a release, and then with this version.
func (m *machine) upgrade(release, dir string) {
	_, err := m.launch(release, dir, serviceSettings{})
	m.must(err)
	m.start(dir, 1)
}
