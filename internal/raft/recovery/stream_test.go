package recovery

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestRead(t *testing.T) {
	dir, _ := newMember(t)
	text := backupOf(t, dir)

	for name, wrap := range map[string]func(io.Reader) io.Reader{
		"byte by byte":       iotest.OneByteReader,
		"in halves":          iotest.HalfReader,
		"data with the last": iotest.DataErrReader,
	} {
		b, err := Read(wrap(bytes.NewReader(text)))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if m, err := b.State(); err != nil || b.Info != open(t, text).Info || m.Len() != 1 {
			t.Errorf("%s: %+v, %v", name, b.Info, err)
		}
	}

	broken := errors.New("the pipe is broken")
	for at := len(backupMagic + format); at < len(text); at++ {
		flipped := slices.Clone(text)
		flipped[at] ^= 1

		for what, damaged := range map[string][]byte{"cut": text[:at], "flipped": flipped} {
			if _, err := Read(bytes.NewReader(damaged)); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s at %d: %v", what, at, err)
			}
		}
		if _, err := Read(io.MultiReader(bytes.NewReader(text[:at]), iotest.ErrReader(broken))); !errors.Is(err, broken) {
			t.Errorf("an error at %d: %v", at, err)
		}
	}
	if _, err := Read(bytes.NewReader(slices.Concat(text, text))); !errors.Is(err, ErrDamaged) {
		t.Errorf("two backups: %v", err)
	}

	for foreign, want := range map[string]string{
		"":                          "empty",
		"\x1f\x8b\x08\x00":          "gzip",
		strings.Repeat("kith", 100): "not a backup",
	} {
		if _, err := Read(strings.NewReader(foreign)); !errors.Is(err, ErrNotBackup) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.10q: %v", foreign, err)
		}
	}
}
