package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/shard"
)

const (
	maxJournalFile = 1 << 30
	// journalBuffer is how much of an input is in memory before its size is known.
	journalBuffer = 4 << 20
)

// readJournalFile reads and checks the export of a journal.
func (a *app) readJournalFile(path string) (f journal.File, text []byte, err error) {
	source := a.stdin
	if !isStdin(path) {
		file, err := textfile.Open(path)
		if err != nil {
			return f, nil, err
		}
		defer file.Close()
		source = file
	}

	if text, err = readLargeJSON(source, journalBuffer, maxJournalFile); err != nil {
		return f, nil, textfile.WithPath(err, backupName(path))
	}

	if f, err = journal.ParseFile(text); err == nil && f.Count > shard.MaxCount {
		err = fmt.Errorf(`the field "count" is %d; a set has at most %d shards`, f.Count, shard.MaxCount)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", backupName(path), err)
	}
	return f, text, err
}

// readLargeJSON is like textfile.Read, but needs little memory to refuse input that is too large,
// or whose first bufferSize bytes are not JSON.
func readLargeJSON(r io.Reader, bufferSize, limit int) ([]byte, error) {
	size := fileSize(r)
	if size > int64(limit) {
		return textfile.Read(r, limit) // refuses it unread
	}

	start, err := io.ReadAll(io.LimitReader(r, int64(bufferSize)))
	if err != nil {
		return nil, err
	}
	if len(start) < bufferSize {
		return textfile.Decode(start)
	}
	if err := textfile.CheckJSONStart(start); err != nil {
		return nil, err
	}

	r = io.MultiReader(bytes.NewReader(start), r)
	if size > 0 {
		return textfile.Read(r, limit)
	}
	return readThroughFile(r, limit)
}

// readThroughFile is textfile.Read that keeps the input in a temporary file until its size is
// known. Without room for that file, it uses memory.
func readThroughFile(r io.Reader, limit int) ([]byte, error) {
	file, err := os.CreateTemp("", "kith-import-")
	if err != nil {
		return textfile.Read(r, limit)
	}
	if os.Remove(file.Name()) != nil { // Windows cannot remove an open file
		defer os.Remove(file.Name())
	}
	defer file.Close()

	buffer := make([]byte, 64<<10)
	for size := int64(0); size <= int64(limit); {
		n, err := r.Read(buffer)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if _, err := file.Write(buffer[:n]); err != nil {
			return textfile.Read(io.MultiReader(io.NewSectionReader(file, 0, size), bytes.NewReader(buffer[:n]), r), limit)
		}
		if size += int64(n); err != nil {
			break
		}
	}

	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	return textfile.Read(file, limit)
}
