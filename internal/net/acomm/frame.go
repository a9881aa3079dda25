// Package acomm implements the protocol of programs that were written for mistifyio/acomm and mistifyio/provider:
// requests and responses in JSON, in frames on unix sockets or posted over HTTP.
//
// A caller sends a [Request] and gets a [Response] on the same connection, the acknowledgement. The result arrives
// later at the request's hook, as another Response, which the caller acknowledges in turn.
//
// Package gateway/unixsocket connects such programs with a cluster; module provider has the API for them.
package acomm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// MaxFrame is the maximum size of a message in bytes.
const MaxFrame = 64 << 20

// ReadFrame reads a message: its length, as four bytes in big-endian order, and as many bytes. It
// allocates memory for the bytes that arrive, not for the announced length.
func ReadFrame(r io.Reader) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, fmt.Errorf("reading the length of a message: %w", err)
	}
	size := binary.BigEndian.Uint32(length[:])
	if err := checkSize(int64(size)); err != nil {
		return nil, err
	}
	var payload bytes.Buffer
	n, err := io.CopyN(&payload, r, int64(size))
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("reading a message, after %d of %d bytes: %w", n, size, err)
	}
	return payload.Bytes(), nil
}

// WriteFrame writes a message with its length. It calls w.Write once: the original programs misread a message that
// arrives in parts.
func WriteFrame(w io.Writer, payload []byte) error {
	if err := checkSize(int64(len(payload))); err != nil {
		return err
	}
	frame := make([]byte, 4, 4+len(payload))
	binary.BigEndian.PutUint32(frame, uint32(len(payload)))
	_, err := w.Write(append(frame, payload...))
	return err
}

func checkSize(size int64) error {
	if size > MaxFrame {
		return fmt.Errorf("the message has %d bytes, more than the limit of %d", size, MaxFrame)
	}
	return nil
}
