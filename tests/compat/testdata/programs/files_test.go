package programs

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/kith-go/kith"
)

// Two services share the user, the key and the names of their nodes. Labels and ports keep them apart.
func TestTwoServicesOfOneUser(t *testing.T) {
	m, key := newMachine(t), kith.NewKey()
	m.install("shop", "shop", key, m.ports[:3])
	m.install("mailer", "mailer", key, m.ports[3:])

	m.start("shop", 0)
	m.start("mailer", 0)
	m.start("shop", 1)
}

// Each release has a directory of its own, and the second has other ports. Then the home moves.
func TestReleasesInNewDirectories(t *testing.T) {
	m, key := newMachine(t), kith.NewKey()
	m.install("home/v1", "shop", key, m.ports)
	m.start("home/v1", 0)

	m.install("home/v2", "shop", key, []uint16{m.ports[0], m.ports[1], m.ports[3]})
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
	m.wantNoWarningAboutFiles()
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

// The new version finds the state that a release has left in the default place.
func TestUpgradeFindsItsState(t *testing.T) {
	m := newMachine(t)
	for _, release := range releases() {
		m.reset()
		m.install("shop", "shop", kith.NewKey(), m.ports)
		m.upgrade(release, "shop")
	}
}
