// Package recovery copies the replicated state to a file, and starts a new cluster from such a
// file, or from the state directory of a surviving node.
//
// A backup is the line "kith backup 1", a line of JSON with an [Info], the state as [state.Snapshot.WriteTo] writes it, and the SHA-256 of
// all that.
package recovery

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

const (
	backupMagic = "kith backup "
	format      = "1\n"
	maxHead     = 64 // bytes of the first line, in any format
)

// ErrNotBackup means that a file is not a backup.
var ErrNotBackup = errors.New("it is not a backup of kith")

// ErrDamaged means that a backup is truncated or damaged.
var ErrDamaged = errors.New("the backup is truncated or damaged: its checksum is wrong")

// Info describes a backup.
type Info struct {
	Cluster  string    `json:"cluster"` // ID
	Revision uint64    `json:"revision"`
	Keys     int       `json:"keys"`
	Time     time.Time `json:"time"`
	Version  string    `json:"version"` // of kith
}

// Write writes a backup, which omits the history of s. It returns the cause of ctx if ctx ends
// between two writes to w.
func Write(ctx context.Context, w io.Writer, s *state.Snapshot, now time.Time, version string) error {
	w = contextWriter{ctx, w}
	info, err := json.Marshal(Info{s.Cluster().GetId(), s.Revision(), s.Len(), now.UTC().Truncate(time.Second), version})
	if err != nil {
		return err
	}
	sum := sha256.New()
	all := io.MultiWriter(w, sum)
	if _, err := io.WriteString(all, backupMagic+format+string(info)+"\n"); err != nil {
		return err
	}
	if _, err := s.WithoutHistory().WriteTo(all); err != nil {
		return err
	}
	_, err = w.Write(sum.Sum(nil))
	return err
}

// contextWriter fails when its context has ended.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (w contextWriter) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.w.Write(p)
}

// Backup is a file that was verified.
type Backup struct {
	Info
	state   *io.SectionReader // set by Open
	machine *state.Machine    // set by Read
}

// Open verifies a file of the given size, which it reads completely, and returns its description. The errors are ErrNotBackup, ErrDamaged,
// and those of reading.
func Open(file io.ReaderAt, size int64) (*Backup, error) {
	content := io.NewSectionReader(file, 0, max(0, size-sha256.Size))
	head, err := io.ReadAll(io.NewSectionReader(file, 0, maxHead))
	if err == nil {
		err = checkHead(head)
	}
	if err != nil {
		return nil, err
	}

	sum, want := sha256.New(), make([]byte, sha256.Size)
	if _, err := io.Copy(sum, content); err != nil {
		return nil, err
	}
	if n, err := file.ReadAt(want, content.Size()); n < len(want) && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if !bytes.Equal(sum.Sum(nil), want) {
		return nil, ErrDamaged
	}
	b := new(Backup)
	start := int64(len(backupMagic + format))
	line, err := bufio.NewReader(io.NewSectionReader(file, start, content.Size()-start)).ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &b.Info)
	}
	if err != nil {
		return nil, fmt.Errorf("the description of the backup: %w", err)
	}
	start += int64(len(line))
	b.state = io.NewSectionReader(file, start, content.Size()-start)
	return b, nil
}

// checkHead checks the first line of a backup, given its first bytes.
func checkHead(head []byte) error {
	switch text := string(head); {
	case strings.HasPrefix(text, backupMagic+format):
		return nil
	case strings.HasPrefix(text, backupMagic):
		line, _, _ := strings.Cut(text, "\n")
		return fmt.Errorf("the backup has the format %q of another release", line)
	case text == "":
		return fmt.Errorf("%w: it is empty", ErrNotBackup)
	case strings.HasPrefix(text, "\x1f\x8b"):
		return fmt.Errorf("%w: it is compressed with gzip; pass it through gunzip", ErrNotBackup)
	}
	return ErrNotBackup
}

// State reads the state. It fails if a newer release has made the backup. After [Read], all calls
// return the same machine.
func (b *Backup) State() (*state.Machine, error) {
	if b.machine != nil {
		return b.machine, nil
	}
	if _, err := b.state.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	return state.Restore(b.state)
}
