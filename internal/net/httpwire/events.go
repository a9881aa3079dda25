package httpwire

import (
	"bufio"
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

// Ending is the data of the last event of a stream.
type Ending struct {
	Reason string `json:"reason"`
}

// EventReader decodes server-sent events (WHATWG HTML, section 9.2). It skips fields that the API
// does not use.
type EventReader struct {
	r        *bufio.Reader
	received func() // called for every line
	limit    int    // of one event, in bytes
}

// NewEventReader returns a reader of events of at most limit bytes. It calls received for each
// line.
func NewEventReader(r *bufio.Reader, limit int, received func()) *EventReader {
	return &EventReader{r: r, received: received, limit: limit}
}

// Next blocks until the next event is complete. At the end of the input it returns
// [io.ErrUnexpectedEOF].
func (e *EventReader) Next() (name, data string, err error) {
	var lines []string
	for size := 0; ; {
		line, err := e.line()
		if err != nil {
			return "", "", err
		}
		if line == "" && (name != "" || lines != nil) {
			return name, strings.Join(lines, "\n"), nil
		}

		if size += len(line); size > e.limit {
			return "", "", e.tooLong()
		}
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			name = value
		case "data":
			lines = append(lines, value)
		}
	}
}

func (e *EventReader) tooLong() error {
	return fmt.Errorf("%w: an event is longer than %d bytes", ErrInvalidReply, e.limit)
}

func (e *EventReader) line() (string, error) {
	var line []byte
	for {
		part, err := e.r.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case errors.Is(err, bufio.ErrBufferFull) && len(line) <= e.limit:
			continue
		case errors.Is(err, bufio.ErrBufferFull):
			return "", e.tooLong()
		case errors.Is(err, io.EOF):
			return "", io.ErrUnexpectedEOF // a server sends an event before it closes the connection
		case err != nil:
			return "", err
		}
		e.received()
		return strings.TrimRight(string(line), "\r\n"), nil
	}
}
