package setup_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/otheruser"
	"github.com/kith-go/kith/tests/sim"
)

const nobody = 65534

// The test runs itself again in a user namespace that maps only its own user. There, all others seem
// to be nobody.
func TestUserNamespace(t *testing.T) {
	const variable = "KITH_TEST_NAMESPACE_DIR"
	if dir := os.Getenv(variable); dir != "" {
		startInNamespace(t, dir)
		return
	}

	dir := t.TempDir()
	list := `{"replicas": [{"pid": 1, "name": "alpha", "ip_address": "127.0.0.1", "port": 6001}]}`
	sim.Must(t, os.WriteFile(filepath.Join(dir, "theirs.json"), []byte(list), 0o644))
	if err := os.Chown(filepath.Join(dir, "theirs.json"), otheruser.ID, -1); err != nil {
		t.Skipf("cannot give a file to another user: %v", err)
	}

	for _, id := range []int{900, nobody} {
		var output strings.Builder
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestUserNamespace$")
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), variable+"="+dir), &output, &output
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER,
			UidMappings: []syscall.SysProcIDMap{{ContainerID: id, HostID: os.Geteuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{ContainerID: id, HostID: os.Getegid(), Size: 1}},
		}
		if err := cmd.Start(); err != nil {
			t.Skipf("cannot create a user namespace: %v", err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("as user %d: %v\n%s", id, err, &output)
		}
	}
}

func startInNamespace(t *testing.T, dir string) {
	sim.IsolatedEnv(t)
	start := func(cfg kith.Config) error {
		cfg.Name, cfg.Standalone, cfg.Dir = "alpha", true, t.TempDir()
		node, err := kith.Start(t.Context(), cfg)
		if err == nil {
			node.Close()
		}
		return err
	}

	err := start(kith.Config{})
	asksForKey := errors.Is(err, kith.ErrNoKey) && strings.Contains(err.Error(), "user namespace")
	if isNobody := os.Geteuid() == nobody; isNobody && !asksForKey || !isNobody && err != nil {
		t.Errorf("without a key: %v", err)
	}
	if err := start(kith.Config{Key: kith.NewKey()}); err != nil {
		t.Errorf("with a key: %v", err)
	}

	text := fmt.Sprint(start(kith.Config{Key: kith.NewKey(), PeersPath: filepath.Join(dir, "theirs.json")}))
	if !strings.Contains(text, "user namespace") || strings.Contains(text, "give it to root") {
		t.Errorf("with the peers file of an unmapped user: %s", text)
	}
}
