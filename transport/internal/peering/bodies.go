package peering

import (
	"math/bits"
	"sync"
)

// maxPooledBits limits the copies whose memory is reused: 4 MiB.
const maxPooledBits = 22

// bodyPool has memory for copies of large bodies, by powers of two. Collecting a copy as garbage
// costs several times as much as making it.
type bodyPool [maxPooledBits + 1]sync.Pool

// copy returns a copy of body, which must not be empty.
func (p *bodyPool) copy(body []byte) *[]byte {
	size := bits.Len(uint(len(body) - 1))
	if size > maxPooledBits {
		return new(append([]byte(nil), body...))
	}

	buffer, _ := p[size].Get().(*[]byte)
	if buffer == nil {
		buffer = new(make([]byte, 0, 1<<size))
	}
	*buffer = append((*buffer)[:0], body...)
	return buffer
}

// free takes back a result of copy. It ignores nil.
func (p *bodyPool) free(buffer *[]byte) {
	if buffer == nil {
		return
	}
	if size := bits.Len(uint(len(*buffer) - 1)); size <= maxPooledBits {
		p[size].Put(buffer)
	}
}
