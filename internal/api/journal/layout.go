package journal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/kith-go/kith/kv"
)

// ErrUnreadable is shard.ErrUnreadable.
var ErrUnreadable = errors.New("shard: the journal cannot be read")

// unreadable returns an ErrUnreadable about a key.
func unreadable(key string, cause error) error {
	return fmt.Errorf("%w: key %q: %w", ErrUnreadable, key, cause)
}

// SetPrefix returns the prefix of the keys of all journals of a set. The name is escaped, so that
// the prefix of "a" does not cover "a/b".
func SetPrefix(set string) string { return "kith/journals/" + url.PathEscape(set) + "/" }

// countOf returns the count of shards in a key of a set's journals.
func countOf(set, key string) (int, error) {
	text, _, _ := strings.Cut(strings.TrimPrefix(key, SetPrefix(set)), "/")
	count, err := strconv.Atoi(text)
	if err != nil {
		return 0, unreadable(key, errForeignKey)
	}
	return count, nil
}

// keys is the prefix of the keys of one journal. Numbers that change have a fixed width, so that
// they sort, and so that a new snapshot of the same size needs no more of the quota.
type keys string

func keysOf(set string, count, index int) keys {
	return keys(fmt.Sprintf("%s%d/%d/", SetPrefix(set), count, index))
}

func (k keys) head() string { return string(k) + "head" }

func (k keys) setHead(h head) Op { return Op{Kind: OpSet, Key: k.head(), Value: h.encode()} }

// generation returns the prefix of a snapshot and of the records that follow it.
func (k keys) generation(g uint64) string { return fmt.Sprintf("%s%010d/", string(k), g) }

func (k keys) chunk(g uint64, n int) string {
	return fmt.Sprintf("%s%010d/snapshot/%010d", string(k), g, n)
}

func (k keys) record(g uint64, n int) string {
	return fmt.Sprintf("%s%010d/events/%010d", string(k), g, n)
}

const (
	plainFormat, patchFormat = 1, 2
	headFormat               = "format=%d generation=%010d bytes=%010d crc32c=%08x"
)

// head names the current generation, and describes its snapshot. Generation 0 has none.
type head struct {
	generation uint64
	bytes      int
	checksum   uint32
	patches    bool // the journal has format 2: its records are patches
}

func headOf(generation uint64, snapshot []byte) head {
	checksum := crc32.Checksum(snapshot, crc32.MakeTable(crc32.Castagnoli))
	return head{generation: generation, bytes: len(snapshot), checksum: checksum}
}

// with returns the head for another snapshot, in the same format.
func (h head) with(generation uint64, snapshot []byte) head {
	next := headOf(generation, snapshot)
	next.patches = h.patches
	return next
}

func (h head) encode() []byte {
	format := plainFormat
	if h.patches {
		format = patchFormat
	}
	return fmt.Appendf(nil, headFormat, format, h.generation, h.bytes, h.checksum)
}

func decodeHead(value []byte) (h head, _ error) {
	var found int
	_, err := fmt.Sscanf(string(value), "format=%d generation=%d bytes=%d crc32c=%x", &found, &h.generation, &h.bytes, &h.checksum)

	switch h.patches = found == patchFormat; {
	case found > patchFormat:
		return head{}, fmt.Errorf("a later release of kith has written format %d, and this one reads %d", found, patchFormat)
	case err != nil || !bytes.Equal(value, h.encode()):
		return head{}, fmt.Errorf("%.80q is not the head of a journal", value)
	}
	return h, nil
}

// contents is what the keys of a journal hold.
type contents struct {
	head     head
	revision kv.Revision // of the head, 0 if the journal has no keys
	snapshot []byte      // empty in generation 0
	chunks   int         // the keys of the snapshot
	records  [][]byte    // one for each write
	garbage  bool        // the next generation is unfinished
	checked  kv.Revision // at which the keys were as described
}

var (
	errForeignKey = errors.New("it is not part of a journal")
	errMissing    = errors.New("it is missing")
)

// read returns the contents of a journal.
func (k keys) read(ctx context.Context, store Store) (contents, error) {
	entries, err := store.List(ctx, string(k), 0)
	if err != nil {
		return contents{}, err
	}
	return k.parse(entries)
}

// parse returns the contents of a journal, given all its keys in order. Errors are ErrUnreadable.
func (k keys) parse(entries []kv.Entry) (c contents, err error) {
	if len(entries) == 0 {
		return c, nil
	}

	for _, e := range entries {
		if e.Key == k.head() {
			if c.head, err = decodeHead(e.Value); err != nil {
				return contents{}, unreadable(e.Key, err)
			}
			c.revision = e.Revision
		}
	}
	if c.revision == 0 {
		return contents{}, unreadable(k.head(), errMissing)
	}

	g := c.head.generation
	events, snapshot, next := k.generation(g)+"events/", k.generation(g)+"snapshot/", k.generation(g+1)
	var chunks [][]byte
	for _, e := range entries {
		c.checked = max(c.checked, e.Revision)
		want := e.Key
		switch {
		case strings.HasPrefix(e.Key, events):
			want, c.records = k.record(g, len(c.records)), append(c.records, e.Value)
		case strings.HasPrefix(e.Key, snapshot):
			want, chunks = k.chunk(g, len(chunks)), append(chunks, e.Value)
		case strings.HasPrefix(e.Key, next):
			c.garbage = true
		case e.Key != k.head():
			return contents{}, unreadable(e.Key, errForeignKey)
		}

		if e.Key != want {
			return contents{}, unreadable(want, errMissing)
		}
	}

	if c.chunks = len(chunks); c.chunks == 1 {
		c.snapshot = chunks[0]
	} else {
		c.snapshot = bytes.Join(chunks, nil)
	}
	if got := c.head.with(g, c.snapshot); got != c.head {
		const text = "the snapshot has %d bytes and the checksum %08x; want %d and %08x"
		return contents{}, unreadable(k.head(), fmt.Errorf(text, got.bytes, got.checksum, c.head.bytes, c.head.checksum))
	}
	return c, nil
}

const (
	// maxValue bounds chunks, and batches of more than one event.
	maxValue = 256 << 10
	// maxRecord bounds a record. One transaction must be able to read it and the head.
	maxRecord = 1_000_000
	// maxTxn bounds the values of one transaction. It also fits into a request of the HTTP API.
	maxTxn = 4 << 20
)

// values returns the operations that write generation g.
func (k keys) values(g uint64, snapshot []byte, records [][]byte, limits Limits) (ops []Op) {
	for chunk := range slices.Chunk(snapshot, limits.chunk()) {
		ops = append(ops, Op{Kind: OpSet, Key: k.chunk(g, len(ops)), Value: chunk})
	}
	for n, record := range records {
		ops = append(ops, Op{Kind: OpSet, Key: k.record(g, n), Value: record})
	}
	return ops
}

// chunk returns the size of the chunks of a snapshot.
func (l Limits) chunk() int { return max(min(l.ValueBytes, maxValue), 1) }

// pack divides operations into at least one transaction, each with room for three more operations.
// The last transaction is the fullest. It also deletes the keys that are being replaced, so only
// the earlier transactions need free room in the quota.
func pack(ops []Op, limits Limits) (txns [][]Op) {
	const otherOps = 3 // two deletions and the head

	end, size := len(ops), 0
	for i, op := range slices.Backward(ops) {
		if size += len(op.Value); end-i > 1 && (size > maxTxn || end-i > limits.TxnOps-otherOps) {
			txns = append(txns, ops[i+1:end:end])
			end, size = i+1, len(op.Value)
		}
	}

	txns = append(txns, ops[:end:end])
	slices.Reverse(txns)
	return txns
}

// planGeneration returns the transactions that write the generation after g, without the operations
// on the head. The first operation deletes an earlier attempt, and the last operation deletes
// generation g.
func (k keys) planGeneration(g uint64, snapshot []byte, records [][]byte, limits Limits) [][]Op {
	txns := pack(k.values(g+1, snapshot, records, limits), limits)
	txns[0] = slices.Insert(txns[0], 0, Op{Kind: OpDeletePrefix, Key: k.generation(g + 1)})
	txns[len(txns)-1] = append(txns[len(txns)-1], Op{Kind: OpDeletePrefix, Key: k.generation(g)})
	return txns
}

const (
	// recordOverhead is roughly how many bytes of the quota the key of a record uses.
	recordOverhead = 200
	// minRecords is the number of small records at which a snapshot becomes worthwhile.
	minRecords = 64
)

// isSnapshotDue reports whether a snapshot of this size should be replaced, given the number and
// the total size of the records that follow it. The rule keeps the records below half the size of a
// large snapshot, and makes snapshots cost a constant number of bytes for each byte of a record.
func isSnapshotDue(snapshot, records, recordBytes, minRecords int) bool {
	tail := recordBytes + records*recordOverhead
	return tail >= snapshot/2 && (records >= minRecords || tail >= maxValue)
}
