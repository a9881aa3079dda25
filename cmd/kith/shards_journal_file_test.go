//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/shard"
)

func TestReadLargeJSON(t *testing.T) {
	const text = `{"a": ["é😀\u00e9", -1.5e3, true]}` + "\n"
	wide := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}

	for _, saved := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), string(wide)} {
		for buffer := 8; buffer <= len(saved)+1; buffer++ {
			if got, err := readLargeJSON(strings.NewReader(saved), buffer, len(saved)); string(got) != text || err != nil {
				t.Errorf("%q with a buffer of %d: got %q, %v", saved, buffer, got, err)
			}
		}
		if _, err := readLargeJSON(strings.NewReader(saved), 8, len(saved)-1); !errors.Is(err, textfile.ErrTooLarge) {
			t.Errorf("%q beyond the limit: %v", saved, err)
		}
	}

	for _, line := range []string{"\x00", "y\n", "{}\n"} {
		r := strings.NewReader(strings.Repeat(line, 100))
		if _, err := readLargeJSON(r, 16, 1000); err == nil || r.Size()-int64(r.Len()) > 16 {
			t.Errorf("%q: %v, with %d bytes left", line, err, r.Len())
		}
	}
}

func TestJournalDryRunAgreesWithImport(t *testing.T) {
	long.Test(t)
	kith, _, dir := startAgentForLocks(t)
	kith("limits", "value_bytes=1024", "state_bytes=65536", "key_bytes=100").want(t, exitOK)

	for _, c := range []struct {
		set                    string
		count, snapshot, event int
		code                   int
		want                   string
	}{
		{"s", shard.MaxCount + 1, 2, 2, exitFailed, "at most 16384 shards"},
		{"s", shard.MaxCount, 2, 1025, exitFailed, "event 2 has 1025 bytes"},
		{"s", shard.MaxCount, 60_000, 2, exitFailed, "state_bytes"},
		{strings.Repeat("s", 60), 1, 2, 2, exitFailed, "key_bytes"},
		{"s", shard.MaxCount, 40_000, 1024, exitOK, "adds events"},
		{"s", shard.MaxCount, 41_000, 1024, exitOK, "changes the snapshot"}, // in place of the last one
		{"other", 1, 40_000, 2, exitFailed, "state_bytes"},
	} {
		const format = `{"set": %q, "count": %d, "index": 0, "snapshot": {"value": "%*s"}, "events": [{"value": 1}, {"value": "%*s"}]}`
		file := filepath.Join(dir, "journal.json")
		if err := os.WriteFile(file, fmt.Appendf(nil, format, c.set, c.count, c.snapshot-2, "", c.event-2, ""), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, flag := range []string{"--dry-run", "--dry-run=false"} {
			kith("shards", "journal", "import", c.set, "0", file, "--force", flag).want(t, c.code, c.want)
		}
	}
}

func TestJournalDryRunCountsFormerCopiesAsRoom(t *testing.T) {
	long.Test(t)
	kith, _, dir := startAgentForLocks(t)
	kith("limits", "state_bytes=65536").want(t, exitOK)

	const format = `{"set": "s", "count": 1, "index": 0, "snapshot": {"value": %q}, "events": []}`
	file, value := filepath.Join(dir, "journal.json"), strings.Repeat("v", 40_000)
	if err := os.WriteFile(file, fmt.Appendf(nil, format, value), 0o600); err != nil {
		t.Fatal(err)
	}
	importEnds := func(code int, want ...string) {
		for _, flag := range []string{"--dry-run", "--dry-run=false"} {
			kith("shards", "journal", "import", "s", "0", file, flag).want(t, code, want...)
		}
	}

	const former = state.FormerPrefix + "other/"
	kith("set", former+"0/key", value).want(t, exitOK)
	kith("set", former+state.FormerPin, "1").want(t, exitOK)
	importEnds(exitFailed, "state_bytes")

	kith("rm", former+state.FormerPin).want(t, exitOK)
	importEnds(exitOK)
}
