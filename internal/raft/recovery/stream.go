package recovery

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/kith-go/kith/internal/raft/state"
)

// Read verifies a backup that can be read only once, such as a pipe. It reads r to its end and
// keeps the state in memory, so that nothing is written to a disk. The errors are those of [Open]
// and [Backup.State].
func Read(r io.Reader) (*Backup, error) {
	source := bufio.NewReaderSize(r, 64<<10)
	head, err := source.Peek(maxHead)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err := checkHead(head); err != nil {
		return nil, err
	}

	content := &contentReader{source: source, sum: sha256.New()}
	b, invalid := parse(bufio.NewReader(content))

	// Check the checksum first, because damage would explain any other error.
	if _, err := io.Copy(io.Discard, content); err != nil {
		return nil, err
	}
	if want, _ := source.Peek(sha256.Size); !bytes.Equal(content.sum.Sum(nil), want) {
		return nil, ErrDamaged
	}
	return b, invalid
}

// parse reads everything before the checksum of a backup whose first line is valid.
func parse(content *bufio.Reader) (*Backup, error) {
	if _, err := content.Discard(len(backupMagic + format)); err != nil {
		return nil, err
	}

	b := new(Backup)
	line, err := content.ReadSlice('\n')
	if err == nil {
		err = json.Unmarshal(line, &b.Info)
	}
	if err != nil {
		return nil, fmt.Errorf("the description of the backup: %w", err)
	}

	if b.machine, err = state.Restore(content); err != nil {
		return nil, err
	}
	return b, nil
}

// contentReader reads and hashes a backup up to its checksum, which it leaves in source.
type contentReader struct {
	source *bufio.Reader
	sum    hash.Hash
	err    error // source reports each error only once
}

// Read implements [io.Reader].
func (c *contentReader) Read(p []byte) (int, error) {
	if c.err == nil {
		_, c.err = c.source.Peek(sha256.Size + 1)
	}
	if c.err != nil {
		return 0, c.err
	}

	n, err := c.source.Read(p[:min(len(p), c.source.Buffered()-sha256.Size)])
	c.sum.Write(p[:n])
	return n, err
}
