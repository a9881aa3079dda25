package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

// Backup writes the backup of the fake, and fails after it if that is set.
func (f *fakeNode) Backup(_ context.Context, w io.Writer) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, err := w.Write(f.backup)
	return errors.Join(err, f.backupErr)
}

// TransferLeader accepts bravo only.
func (f *fakeNode) TransferLeader(_ context.Context, name string) error {
	switch name {
	case "bravo":
		return nil
	case "charlie":
		return outcome.With("transfer leadership", name, fmt.Errorf("%w: charlie does not answer", transport.ErrUnreachable), outcome.NotDone)
	}
	return outcome.With("transfer leadership", name, fmt.Errorf("%w: %s is not a voter", kv.ErrInvalid, name), outcome.NotDone)
}

func TestBackup(t *testing.T) {
	f := newFake(t)
	_, c := serve(t, New(f, Options{}), "")
	f.backup = bytes.Repeat([]byte("backup"), 100_000)
	var got bytes.Buffer
	if err := c.Backup(t.Context(), &got); err != nil || !bytes.Equal(got.Bytes(), f.backup) {
		t.Errorf("%d bytes, %v", got.Len(), err)
	}
	f.mu.Lock()
	f.backupErr = errors.New("the disk fails")
	f.mu.Unlock()
	if err := c.Backup(t.Context(), io.Discard); err == nil {
		t.Error("an incomplete backup was accepted")
	}
}

func TestTransferLeader(t *testing.T) {
	_, c := serve(t, New(newFake(t), Options{}), "")
	if _, err := c.TransferLeader(t.Context(), "bravo"); err != nil {
		t.Error(err)
	}
	if _, err := c.TransferLeader(t.Context(), "charlie"); !errors.Is(err, transport.ErrUnreachable) {
		t.Error(err)
	}
	if _, err := c.TransferLeader(t.Context(), "delta"); !errors.Is(err, kv.ErrInvalid) {
		t.Error(err)
	}
}
