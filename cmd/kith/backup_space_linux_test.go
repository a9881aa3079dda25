package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
)

func TestBackupLeavesSpaceForTheLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	hugeAgent := func(stateDir string) string {
		return brokenAgent(t, http.StatusOK, fmt.Sprintf(`{"dir": %q, "consensus": {"state_bytes": %d}}`, stateDir, int64(1)<<58))
	}

	file := filepath.Join(dir, "copy")
	cli(t, "backup", file, "--api", hugeAgent(dir)).want(t, exitFailed, "would leave the log", "another disk")

	// The state is on another machine, so kith gets as far as reading the reply.
	cli(t, "backup", file, "--api", hugeAgent(filepath.Join(dir, "absent"))).want(t, exitFailed, file+": ")
}
