package peering

import "encoding/binary"

// The parts of a packet's head that a client's session reads and writes; see transport/wire.go.
const (
	idOffset      = 2
	subjectOffset = 16

	kindRequest = 1
	kindReply   = 2
	kindError   = 3
	kindCancel  = 4
	kindSend    = 5

	kindPlainRequest     = 32
	kindPlainSubscribe   = 33
	kindPlainUnsubscribe = 34

	statusNoHandler = 3
)

// appendHead appends a head with the ID 0 and no headers.
func appendHead(dst []byte, kind byte, value uint32, subject []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, kind, 0), 0)
	return appendText(binary.BigEndian.AppendUint32(dst, value), subject)
}

func appendText(dst, text []byte) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(text))), text...)
}

// packetID returns the ID in a head, or 0 if the head is too short.
func packetID(head []byte) uint64 {
	if len(head) < idOffset+8 {
		return 0
	}
	return binary.BigEndian.Uint64(head[idOffset:])
}

func setPacketID(head []byte, id uint64) { binary.BigEndian.PutUint64(head[idOffset:], id) }

// subjectOf returns the subject in a valid head.
func subjectOf(head []byte) []byte {
	return head[subjectOffset:][:binary.BigEndian.Uint16(head[subjectOffset-2:])]
}
