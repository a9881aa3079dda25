package peering

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/base/quantity"
	"github.com/kith-go/kith/transport"
)

// A plain request has the frames subject, body and options, and its answer has a status and a body.
// This file turns such a request into a packet; transport/plain.go serves the packet.

// The statuses of plain requests that do not reach the messenger.
const (
	statusInvalid  = "not done: invalid"
	statusTooLarge = "not done: too large"
)

// isPlain reports whether the first frame after the envelope is a subject, and not a binary head. No
// subject begins with a control character, or in the middle of a UTF-8 sequence.
func isPlain(frame []byte) bool {
	return len(frame) == 0 || frame[0] >= ' ' && utf8.RuneStart(frame[0])
}

// isName reports whether text may be the subject or a header of a packet.
func isName(text []byte) bool { return len(text) <= transport.MaxSubject && utf8.Valid(text) }

// appendPlainHead appends the head of the packet for a plain request, with the ID 0. The option that
// chooses the receiver becomes the packet's only header.
func appendPlainHead(dst, subject []byte, options [][]byte) ([]byte, error) {
	if !isName(subject) {
		return dst, fmt.Errorf("the subject must be UTF-8 of at most %d bytes", transport.MaxSubject)
	}

	var timeout time.Duration
	var receiverKind, receiver []byte
	for _, option := range options {
		switch name, value, _ := bytes.Cut(option, []byte("=")); string(name) {
		case "timeout":
			if timeout != 0 {
				return dst, errors.New("the request has more than one timeout")
			}
			var err error
			if timeout, err = quantity.Duration(string(value)); err != nil || timeout <= 0 {
				return dst, fmt.Errorf("option %.40q: want a positive duration, such as timeout=500ms or timeout=2s", option)
			}
		case "node", "leader", "shard":
			if receiver != nil {
				return dst, errors.New("the request has more than one of node, leader and shard")
			}
			if len(value) == 0 || !isName(value) {
				return dst, fmt.Errorf("option %.40q: want %s=NAME", option, name)
			}
			receiverKind, receiver = name, value
		default:
			return dst, fmt.Errorf("unknown option %.40q: the frames after the body may be node=, leader=, shard= and timeout=", option)
		}
	}

	millis := min(max(timeout.Milliseconds(), min(int64(timeout), 1)), math.MaxUint32) // 0 only without the option
	dst = appendHead(dst, kindPlainRequest, uint32(millis), subject)
	if receiver != nil {
		dst = appendText(appendText(dst, receiverKind), receiver)
	}
	return dst, nil
}

// plainRequest passes a plain request to the receiver, or answers it if it is invalid.
func (s *Session) plainRequest(e Envelope, frames [][]byte) (err error) {
	c, r := &s.client, request{envelope: e, plain: true}
	body := takeBody(frames)
	if err := s.checkBody(body); err != nil {
		return s.reject(r, []byte(statusTooLarge), err)
	}
	if c.head, err = appendPlainHead(c.head[:0], frames[0], frames[min(2, len(frames)):]); err != nil {
		return s.reject(r, []byte(statusInvalid), err)
	}
	return s.track(r, c.head, body)
}

// Subscribe handles a subscription of a SUB socket, or its cancellation. Only the receiving
// goroutine may call it. It ignores other sockets, and prefixes that are not valid topics.
func (s *Session) Subscribe(prefix []byte, cancel bool) error {
	if !s.client.isSUB || !isName(prefix) {
		return nil
	}
	if err := s.openClient(); err != nil {
		return err
	}

	kind := byte(kindPlainSubscribe)
	if cancel {
		kind = kindPlainUnsubscribe
	}
	s.in.receiver.Receive(appendHead(nil, kind, 0, prefix), nil)
	return nil
}
