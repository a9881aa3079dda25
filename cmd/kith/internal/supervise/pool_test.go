//go:build unix

package supervise

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/wait"
)

func anHour() time.Duration { return time.Hour }

// TestPoolGivesTheWholeLimit: no other signal ends a command between SIGTERM and SIGKILL.
func TestPoolGivesTheWholeLimit(t *testing.T) {
	p := NewPool(nil, Session{Left: anHour}, t.Logf)
	defer p.Close()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	ready := filepath.Join(t.TempDir(), "ready")
	cmd := Command{Line: `trap '' TERM; : > "$READY"; exec sleep 600`}.Process([]string{"READY=" + ready})
	ended := make(chan *os.ProcessState, 1)
	go func() {
		state, _ := p.Run(ctx, cmd, 400*time.Millisecond)
		ended <- state
	}()

	wait.Until(t, "the command ignores SIGTERM", func() bool {
		_, err := os.Stat(ready)
		return err == nil
	})
	cancel()

	if state := <-ended; exitStatus(state) != exitSignalBase+int(syscall.SIGKILL) {
		t.Errorf("the command has ended with %q, want SIGKILL", state)
	}
}

// TestPoolReportsTheFilesOfItsSession: the watchdog needs them to end the session.
func TestPoolReportsTheFilesOfItsSession(t *testing.T) {
	var sent bytes.Buffer
	NewPool(&Holder{conn: &sent}, Session{Left: anHour, TokenFile: "token", CAFile: "ca.pem"}, t.Logf).Close()

	var first report
	if err := json.NewDecoder(&sent).Decode(&first); err != nil || first.TokenFile != "token" || first.CAFile != "ca.pem" {
		t.Errorf("the first report is %+v, with the error %v", first, err)
	}
}
