package live

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/kv"
)

// The value of a hub's key is stored in the format below. One value has all records of one call,
// because a watch sees only a transaction's last write of a key:
//
//	value  = version (1 byte) | record...
//	record = kind (1 byte) | number of topics (uvarint) | topic... | name | data
//
// A topic, a name and data are each a length (uvarint) and that many bytes. A replica that does not
// know the version or a kind ends its streams, which then reload. An empty value, which is never
// encrypted, has that effect on purpose.
const formatVersion = 1

type recordKind byte

const (
	eventRecord      recordKind = 1
	disconnectRecord recordKind = 2 // has only topics
)

// record is an event or a call of Disconnect.
type record struct {
	kind recordKind
	Event
}

func eventRecords(events []Event) []record {
	records := make([]record, len(events))
	for i, e := range events {
		records[i] = record{kind: eventRecord, Event: e}
	}
	return records
}

// checkRecords returns the size of the records of one call, or why they are invalid or too large.
func checkRecords(records []record) (size int, err error) {
	if len(records) > MaxEvents {
		return 0, fmt.Errorf("%w: %d events in one call (limit %d)", kv.ErrTooLarge, len(records), MaxEvents)
	}

	for i := range records {
		size += records[i].size()
	}
	if size > MaxBytes {
		return 0, fmt.Errorf("%w: %d bytes of topics, names and data in one call (limit %d)", kv.ErrTooLarge, size, MaxBytes)
	}

	for i := range records {
		if err := records[i].check(); err != nil {
			if records[i].kind == eventRecord {
				err = fmt.Errorf("event %d: %w", i+1, err)
			}
			return 0, fmt.Errorf("%w: %w", kv.ErrInvalid, err)
		}
	}
	return size, nil
}

// recordCodec is the kv.Codec of a hub's key. Both Encode and Decode check the records, so even a
// value that another program has written cannot inject a field into a stream.
type recordCodec struct{}

func (recordCodec) Encode(records []record) ([]byte, error) {
	size, err := checkRecords(records)
	if err != nil {
		return nil, err
	}
	// Decode accepts NUL, because earlier releases have stored events that contain it.
	if i := slices.IndexFunc(records, func(r record) bool { return strings.Contains(r.Data, "\x00") }); i >= 0 {
		return nil, fmt.Errorf("%w: event %d: %w", kv.ErrInvalid, i+1, errNUL)
	}

	const usualOverhead = 8 // the bytes that encoding adds to a record with one topic
	value := append(make([]byte, 0, 1+size+len(records)*usualOverhead), formatVersion)
	for _, r := range records {
		value = append(value, byte(r.kind))
		value = binary.AppendUvarint(value, uint64(len(r.Topics)))
		for _, topic := range r.Topics {
			value = appendText(value, topic)
		}
		value = appendText(appendText(value, r.Name), r.Data)
	}
	return value, nil
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

var (
	errUnknownFormat = errors.New("unknown format: the value is encrypted, or a newer release or another program wrote it")
	errTruncated     = errors.New("the value is truncated")
)

func (recordCodec) Decode(value []byte) ([]record, error) {
	if len(value) == 0 || value[0] != formatVersion {
		return nil, errUnknownFormat
	}

	var records []record
	for d := (decoder{rest: value[1:]}); len(d.rest) > 0 && len(records) <= MaxEvents; {
		r := d.record()
		if d.err != nil {
			return nil, d.err
		}
		records = append(records, r)
	}

	if _, err := checkRecords(records); err != nil {
		return nil, err
	}
	return records, nil
}

// encryptedCodec is the kv.Codec of a hub with Encrypt. It puts encryptedMark before the value of
// kv.Encrypted, so that kv.Store.Reencrypt skips the value. Writing the value again would repeat its
// events.
type encryptedCodec struct{ inner kv.Codec[[]record] }

const encryptedMark = "\x00"

func (c encryptedCodec) Encode(records []record) ([]byte, error) {
	value, err := c.inner.Encode(records)
	if err != nil {
		return nil, err
	}
	return append([]byte(encryptedMark), value...), nil
}

func (c encryptedCodec) Decode(value []byte) ([]record, error) {
	return c.inner.Decode(bytes.TrimPrefix(value, []byte(encryptedMark)))
}

// decoder reads the fields of a value. Once err is set, its results mean nothing.
type decoder struct {
	rest []byte
	err  error
}

// record reads a record. d.rest must not be empty.
func (d *decoder) record() record {
	r := record{kind: recordKind(d.rest[0])}
	if r.kind != eventRecord && r.kind != disconnectRecord {
		d.err = errUnknownFormat
		return r
	}
	d.rest = d.rest[1:]

	r.Topics = make([]string, d.length())
	for i := range r.Topics {
		r.Topics[i] = d.text()
	}
	r.Name = d.text()
	r.Data = d.text()
	return r
}

// length reads the number of bytes or topics that follow.
func (d *decoder) length() int {
	length, n := binary.Uvarint(d.rest)
	if n <= 0 || length > uint64(len(d.rest)-n) {
		d.rest, d.err = nil, errTruncated
		return 0
	}

	d.rest = d.rest[n:]
	return int(length)
}

func (d *decoder) text() string {
	length := d.length()
	text := string(d.rest[:length])
	d.rest = d.rest[length:]
	return text
}
