package live

import (
	"strconv"
	"strings"
	"time"
)

// The functions in this file write the format text/event-stream. A browser acts on an event's
// fields only at the empty line that ends it, so a connection may break at any byte.

const (
	nameField = "event: "
	dataField = "data: "
	idField   = "id: "
	eventEnd  = "\n\n" // the end of the last field, and the empty line

	// frameOverhead is room for the field names and the position of an event with one line of data.
	frameOverhead = 48
)

// newFrame returns the bytes of an event, up to but excluding the scope in its ID. All streams share
// the frame, and each stream appends its own scope.
func newFrame(name, data string, p position) []byte {
	b := make([]byte, 0, len(name)+len(data)+frameOverhead)
	b = appendData(appendEventStart(b, name), data)
	return appendID(append(b, '\n'), p)
}

// appendEventStart appends the part of an event that precedes its data.
func appendEventStart(b []byte, name string) []byte {
	if name != "" {
		b = append(append(append(b, nameField...), name...), '\n')
	}
	return append(b, dataField...)
}

// appendData appends text to a data field. Each line break begins another data field, so no text
// can end the event or add a field of its own.
func appendData(b []byte, text string) []byte {
	for {
		i := strings.IndexAny(text, "\r\n")
		if i < 0 {
			return append(b, text...)
		}

		b = append(append(b, text[:i]...), "\n"+dataField...)
		if strings.HasPrefix(text[i:], "\r\n") {
			i++
		}
		text = text[i+1:]
	}
}

// cutData splits text after about size bytes, for separate calls of appendData. It keeps "\r\n"
// together, which is one line break.
func cutData(text string, size int) (piece, rest string) {
	if len(text) <= size {
		return text, ""
	}
	if strings.HasPrefix(text[size-1:], "\r\n") {
		size++
	}
	return text[:size], text[size:]
}

// appendID appends the ID field up to its scope. The event must have a data field: Firefox and
// Safari ignore the ID of an event without data, and scripts never see such an event.
func appendID(b []byte, p position) []byte {
	return appendPosition(append(b, idField...), p)
}

// appendRetry appends the field that says how long a browser waits before it reconnects. No empty
// line follows: in a response without an ID, that could reset the browser's last ID.
func appendRetry(b []byte, delay time.Duration) []byte {
	b = strconv.AppendInt(append(b, "retry: "...), delay.Milliseconds(), 10)
	return append(b, '\n')
}
