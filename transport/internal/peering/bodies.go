package peering

import (
	"math/bits"
	"sync"
)

// maxPooledBits limits the size of pooled buffers to 4 MiB.
const maxPooledBits = 22

// bodyPool holds buffers for copies of large bodies, in sizes that are powers of two.
// Garbage-collecting a copy costs several times as much as making it.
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

// free returns a result of copy to the pool. It ignores nil.
func (p *bodyPool) free(buffer *[]byte) {
	if buffer == nil {
		return
	}
	if size := bits.Len(uint(len(*buffer) - 1)); size <= maxPooledBits {
		p[size].Put(buffer)
	}
}
