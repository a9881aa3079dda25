package peering

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"
)

// Envelope is the frames that precede a message of a client, up to and including an empty one. A REQ
// socket sends the empty frame, and each broker puts an address before it. The answer needs the same
// frames to find its way back.
//
// In the string, each frame is preceded by its length in two bytes. The zero value means no
// envelope.
type Envelope string

// delimiter is the envelope that has only the empty frame.
const delimiter Envelope = "\x00\x00"

// maxEnvelope limits an envelope, in bytes. A ZeroMQ address has at most 255 bytes.
const maxEnvelope = 4 << 10

// cutEnvelope returns the envelope of a message, and the frames after it. An empty last frame is a
// body, not the end of an envelope. It returns false if the envelope exceeds maxEnvelope.
func cutEnvelope(frames [][]byte) (e Envelope, rest [][]byte, ok bool) {
	end := 1 + slices.IndexFunc(frames[:len(frames)-1], func(frame []byte) bool { return len(frame) == 0 })
	if end == 1 {
		return delimiter, frames[1:], true
	}

	encoded := make([]byte, 0, 64)
	for _, frame := range frames[:end] {
		if len(encoded)+2+len(frame) > maxEnvelope {
			return "", frames, false
		}
		encoded = appendText(encoded, frame)
	}
	return Envelope(encoded), frames[end:], true
}

// Frames yields the frames of the envelope.
func (e Envelope) Frames() iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := string(e); rest != ""; {
			end := 2 + int(rest[0])<<8 + int(rest[1])
			if !yield(rest[2:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}

// foreign returns an envelope that a libzmq REQ socket discards if its last request had the envelope
// e. The socket discards it because its request ID (ZMQ_REQ_CORRELATE) is far from the ID in e.
func (e Envelope) foreign() Envelope {
	const idLength = "\x00\x04"

	var id uint32
	if rest, ok := strings.CutPrefix(string(e), idLength); ok {
		id = binary.BigEndian.Uint32([]byte(rest))
	}
	return Envelope(binary.BigEndian.AppendUint32([]byte(idLength), ^id)) + delimiter
}
