package peering

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/kith-go/kith/transport"
)

// assembler turns the frames of a peer into packets. Large bodies are read directly into the buffer
// that is passed to the receiver.
type assembler struct {
	receiver  transport.Receiver
	maxPacket int

	assembly          // the packet to which the latest message belongs
	other    assembly // the other packet in progress: ordinary if inBulk is set, and otherwise bulk
	inBulk   bool     // the latest message belongs to a bulk packet
}

// assembly is a packet that arrives in parts.
type assembly struct {
	partial bool   // the packet's head has arrived, but not all of its body
	head    []byte // reused
	size    int    // the size of the whole body
	body    []byte // memory for the whole body, once its first part arrives
	got     int    // bytes of the body that have arrived
	next    int    // bytes of the second frame that is arriving
}

// first handles the first frame of a message.
func (a *assembler) first(frame []byte, more bool) error {
	kind := frame[0]
	if bulk := kind == FrameBulk || kind == FrameBulkPart; bulk != a.inBulk {
		a.assembly, a.other, a.inBulk = a.other, a.assembly, bulk
	}

	continues := kind == FramePart || kind == FrameBulkPart
	switch {
	case a.partial && !continues:
		return fmt.Errorf("%w: kind %d within a packet", errFrame, kind)
	case more != hasBody(kind):
		return fmt.Errorf("%w: kind %d with a wrong number of frames", errFrame, kind)
	case kind == FrameBundle:
		return a.bundle(frame[1:])
	case kind == FrameSingle || kind == FrameBulk:
		return a.single(frame[1:])
	case continues && a.partial:
		return nil
	}
	return fmt.Errorf("%w: unexpected kind %d", errFrame, kind)
}

func (a *assembler) check(head []byte, size int) error {
	switch {
	case len(head) == 0 || head[0] >= ownFrames || len(head) > transport.MaxHead:
		return fmt.Errorf("%w: head of %d bytes", errFrame, len(head))
	case size > a.maxPacket-len(head):
		return fmt.Errorf("%w: packet of %d bytes", transport.ErrTooLarge, len(head)+size)
	}
	return nil
}

// bundle delivers copies of the bodies: a small body must not keep the bundle's memory alive.
func (a *assembler) bundle(bundle []byte) error {
	if len(bundle) == 0 {
		return fmt.Errorf("%w: empty bundle", errFrame)
	}
	for p, err := range transport.Packets(bundle) {
		if err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		if err := a.check(p.Head, len(p.Body)); err != nil {
			return err
		}
		a.receiver.Receive(p.Head, append(make([]byte, 0, len(p.Body)), p.Body...))
	}
	return nil
}

func (a *assembler) single(frame []byte) error {
	if len(frame) < 4 {
		return fmt.Errorf("%w: packet without its size", errFrame)
	}
	size, head := int(min(binary.BigEndian.Uint32(frame), math.MaxInt32)), frame[4:] // an int may have 32 bits
	if err := a.check(head, size); err != nil {
		return err
	}
	if size == 0 {
		return fmt.Errorf("%w: second frame without content", errFrame)
	}
	a.head, a.size, a.body, a.partial = append(a.head[:0], head...), size, nil, true
	return nil
}

// room returns the memory for a second frame of n bytes.
func (a *assembler) room(n int) ([]byte, error) {
	if n == 0 || n > a.size-a.got {
		return nil, fmt.Errorf("%w: part of %d bytes, but %d are missing", errFrame, n, a.size-a.got)
	}
	if a.body == nil {
		a.body = make([]byte, a.size)
	}
	a.next = n
	return a.body[a.got : a.got+n], nil
}

// second handles the second frame of a message, which the caller has put into the memory from room.
func (a *assembler) second() {
	if a.got += a.next; a.got < a.size {
		return
	}
	body := a.body
	a.body, a.got, a.partial = nil, 0, false
	a.receiver.Receive(a.head, body)
}
