package main

import (
	"encoding/binary"
	"io"
	"log"
	"os"
	"path/filepath"
	"time"
)

// kind is the kind of a record.
type kind uint32

const (
	gained     kind = iota // the worker serves the shard
	lost                   // it no longer does
	callFailed             // a call of the worker has failed
)

// record is an entry of a worker's journal. All processes read the same clock.
type record struct {
	at     time.Time
	kind   kind
	shard  int
	worker int // set by the reader
}

const recordSize = 16

func journalPath(dir string) string { return filepath.Clean(dir) + ".journal" }

// journal is the file to which a worker appends its records. It is not buffered, so that it is
// complete when the worker is killed. It is safe for concurrent use.
type journal struct{ file *os.File }

func openJournal(dir string) (*journal, error) {
	file, err := os.OpenFile(journalPath(dir), os.O_WRONLY|os.O_APPEND, 0)
	return &journal{file}, err
}

// add appends a record. It ends the process if that fails, because the results would be wrong.
func (j *journal) add(k kind, shard int) {
	var b [recordSize]byte
	binary.LittleEndian.PutUint64(b[:], uint64(time.Now().UnixNano()))
	binary.LittleEndian.PutUint32(b[8:], uint32(k))
	binary.LittleEndian.PutUint32(b[12:], uint32(shard))
	if _, err := j.file.Write(b[:]); err != nil {
		log.Fatal(err)
	}
}

// journalReader reads the journal of a worker while that writes it.
type journalReader struct {
	file   *os.File
	worker int
	rest   []byte // the start of a record
}

// next returns the records that were added since the last call.
func (r *journalReader) next() ([]record, error) {
	added, err := io.ReadAll(r.file)
	if err != nil {
		return nil, err
	}

	var records []record
	for r.rest = append(r.rest, added...); len(r.rest) >= recordSize; r.rest = r.rest[recordSize:] {
		records = append(records, record{
			at:     time.Unix(0, int64(binary.LittleEndian.Uint64(r.rest))),
			kind:   kind(binary.LittleEndian.Uint32(r.rest[8:])),
			shard:  int(binary.LittleEndian.Uint32(r.rest[12:])),
			worker: r.worker,
		})
	}
	return records, nil
}
