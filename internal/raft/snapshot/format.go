package snapshot

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

const (
	magic        = "kithsnap"
	version      = 2
	headerBytes  = len(magic) + 4 + 8 + 8 + 4
	prefixBytes  = 4 + 4   // of a block: length and checksum
	maxBlock     = 1 << 20 // bytes of data in a block
	trailerBytes = prefixBytes + 8
)

// extend continues the chain of checksums.
func extend(sum uint32, parts ...[]byte) uint32 {
	for _, p := range parts {
		sum = crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), p)
	}
	return sum
}

// header encodes a header; its checksum begins the chain.
func header(index, term uint64) (b []byte, sum uint32) {
	b = append(make([]byte, 0, headerBytes), magic...)
	b = binary.LittleEndian.AppendUint32(b, version)
	b = binary.LittleEndian.AppendUint64(b, index)
	b = binary.LittleEndian.AppendUint64(b, term)
	sum = extend(0, b)
	return binary.LittleEndian.AppendUint32(b, sum), sum
}

// parseHeader checks a header that has the right length. If the header is damaged, the result named
// what describes the damage.
func parseHeader(b []byte, version uint32, m Meta) (sum uint32, what string, err error) {
	sum = binary.LittleEndian.Uint32(b[headerBytes-4:])
	if string(b[:len(magic)]) != magic || extend(0, b[:headerBytes-4]) != sum {
		return 0, "the header is invalid", nil
	}
	if v := binary.LittleEndian.Uint32(b[8:]); v != version {
		return 0, "", fmt.Errorf("%w: version %d, this release reads %d", ErrVersion, v, version)
	}
	index, term := binary.LittleEndian.Uint64(b[12:]), binary.LittleEndian.Uint64(b[20:])
	if index != m.Index || term != m.Term {
		return 0, fmt.Sprintf("it is the snapshot of index %d and term %d, not of %d and %d", index, term, m.Index, m.Term), nil
	}
	return sum, "", nil
}

// putPrefix sets the first bytes of a block or trailer in b, and returns the new checksum.
func putPrefix(b []byte, length int, sum uint32) uint32 {
	binary.LittleEndian.PutUint32(b, uint32(length))
	sum = extend(sum, b[:4], b[prefixBytes:])
	binary.LittleEndian.PutUint32(b[4:], sum)
	return sum
}
