package httpwire

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Names of events whose data has no kind.
const (
	EventView     = "view"   // the current state
	EventChange   = "change" // a change of the nodes
	EventHappened = "event"  // an event of the timeline
	EventEnd      = "end"    // the last event of a stream
)

// Events about the agent, in every stream except /nodes. Their data is a [Notice].
const (
	EventStale   = "stale"   // the agent may lack changes; repeated every StaleAfter
	EventCurrent = "current" // it has caught up
)

// Notice is the data of EventStale and EventCurrent.
type Notice struct {
	// Kind is the name of the event. Clients skip kinds that they do not know.
	Kind string `json:"kind"`
	// Error and Reason mean the same as in a Problem. EventCurrent has neither.
	Error  string `json:"error,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// Ending is the data of the last event of a stream.
type Ending struct {
	Reason string `json:"reason"`
}

// EventReader decodes server-sent events (WHATWG HTML, section 9.2). It skips fields that the API
// does not use.
type EventReader struct {
	r        *bufio.Reader
	received func() // see NewEventReader
	limit    int    // of one event, in bytes
}

// NewEventReader returns a reader of events of at most limit bytes. It calls received after a line
// if no further input is buffered.
func NewEventReader(r *bufio.Reader, limit int, received func()) *EventReader {
	return &EventReader{r: r, received: received, limit: limit}
}

// Next blocks until the next event is complete. At the end of the input it returns
// [io.ErrUnexpectedEOF].
func (e *EventReader) Next() (name, data string, err error) {
	var text strings.Builder
	hasData := false
	for size := 0; ; {
		line, err := e.line()
		if err != nil {
			return "", "", err
		}
		if len(line) == 0 && (name != "" || hasData) {
			return name, text.String(), nil
		}

		if size += len(line); size > e.limit {
			return "", "", e.tooLong()
		}
		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "event":
			name = string(value)
		case "data":
			if hasData {
				text.WriteByte('\n')
			}
			text.Write(value)
			hasData = true
		}
	}
}

func (e *EventReader) tooLong() error {
	return fmt.Errorf("%w: an event is longer than %d bytes", ErrInvalidReply, e.limit)
}

// line returns the next line without its end. The result is valid until the next call.
func (e *EventReader) line() ([]byte, error) {
	line, err := e.r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		line = bytes.Clone(line)
	}
	for errors.Is(err, bufio.ErrBufferFull) {
		if len(line) > e.limit {
			return nil, e.tooLong()
		}
		var part []byte
		part, err = e.r.ReadSlice('\n')
		line = append(line, part...)
	}

	if errors.Is(err, io.EOF) {
		return nil, io.ErrUnexpectedEOF // a server sends an event before it closes the connection
	}
	if err != nil {
		return nil, err
	}

	if e.r.Buffered() == 0 {
		e.received()
	}
	return bytes.TrimRight(line, "\r\n"), nil
}
