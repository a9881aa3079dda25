package kithscs

import (
	"encoding/binary"
	"errors"
	"time"
)

// record is the value of a key, before its encryption.
type record struct {
	// token is needed because scs iterates by token. It also binds the value to its key.
	token string
	// expiry is a wall-clock time. The key's TTL serves only to free memory, because TTLs do not
	// count down during an outage.
	expiry time.Time
	data   []byte
}

// A record is stored data:
//
//	format (1) | expiry in Unix microseconds (8) | size of the token (4) | token | data
const (
	recordFormat = 1

	expiryOffset = 1
	sizeOffset   = expiryOffset + 8
	tokenOffset  = sizeOffset + 4
)

var errFormat = errors.New("the value is not a session, or a newer release wrote it")

// recordCodec is the kv.Codec of records. JSON would take longer to decode than the read takes.
type recordCodec struct{}

func (recordCodec) Encode(r record) ([]byte, error) {
	b := make([]byte, 0, tokenOffset+len(r.token)+len(r.data))
	b = append(b, recordFormat)
	b = binary.BigEndian.AppendUint64(b, uint64(r.expiry.UnixMicro()))
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.token)))
	b = append(b, r.token...)
	return append(b, r.data...), nil
}

// Decode returns a record that shares memory with b, which kv.Encrypted allocates for each call.
func (recordCodec) Decode(b []byte) (record, error) {
	if len(b) < tokenOffset || b[0] != recordFormat {
		return record{}, errFormat
	}

	size, rest := binary.BigEndian.Uint32(b[sizeOffset:]), b[tokenOffset:]
	if uint64(size) > uint64(len(rest)) {
		return record{}, errFormat
	}
	return record{
		token:  string(rest[:size]),
		expiry: time.UnixMicro(int64(binary.BigEndian.Uint64(b[expiryOffset:]))),
		data:   rest[size:],
	}, nil
}
