package autobackup

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/raft/recovery"
)

// A directory that hangs ends the attempt, and gets no further work until it answers.
func TestDirectoryHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, answers, calls := diskWorker{dir: "/backups"}, make(chan struct{}), make(chan struct{}, 9)
		work := func(context.Context) error {
			calls <- struct{}{}
			<-answers
			return nil
		}

		for range 3 {
			if err := w.do(t.Context(), time.Minute, work); err == nil || !strings.Contains(err.Error(), "/backups does not answer") {
				t.Errorf("got %v while the directory hangs", err)
			}
		}
		close(answers)
		if err := w.do(t.Context(), time.Minute, work); err != nil || len(calls) != 2 {
			t.Errorf("got %v after %d calls, want nil after 2", err, len(calls))
		}
	})
}

// A backup with a wrong checksum leaves no file, and neither does one of a killed process.
func TestDamagedBackupIsNotStored(t *testing.T) {
	dir := t.TempDir()
	leftover, past := filepath.Join(dir, ".kith-1-2.backup.3.kith-new"), time.Now().Add(-time.Hour)
	if err := errors.Join(os.WriteFile(leftover, nil, 0o600), os.Chtimes(leftover, past, past)); err != nil {
		t.Fatal(err)
	}

	_, err := directory(dir).Put(t.Context(), "kith-1-4.backup", func(w io.Writer) error {
		_, err := io.WriteString(w, "kith backup 1\n{}\n"+strings.Repeat("x", 100))
		return err
	})
	if left, _ := os.ReadDir(dir); !errors.Is(err, recovery.ErrDamaged) || len(left) > 0 {
		t.Errorf("got %v and the files %v", err, left)
	}
}
