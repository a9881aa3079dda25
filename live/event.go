package live

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// MaxBytes limits the topics, names and data of all events in one call. For something larger,
	// publish its ID and let the page fetch it.
	MaxBytes = 16 << 10
	// MaxEvents limits the number of events in one call.
	MaxEvents = 1000
	// MaxTopics limits the number of different topics of one stream.
	MaxTopics = 1000
)

// The events that a hub sends by itself.
const (
	reloadEvent    = "reload"
	deniedEvent    = "denied"
	heartbeatEvent = "heartbeat"
)

// reservedNames also includes "open" and "error", which an EventSource fires by itself.
var reservedNames = []string{reloadEvent, deniedEvent, heartbeatEvent, "open", "error"}

// Event is a message for browsers.
type Event struct {
	// Topics selects the streams that get the event. It needs at least one topic, which is any text
	// but "". There are no wildcards. A stream with several of the topics gets the event once.
	// Browsers do not see topics.
	Topics []string
	// Name is the event's type in the browser; "" means "message". It consists of ASCII letters,
	// digits and the characters "-_.:/". The names "reload", "denied", "heartbeat", "open" and
	// "error" are reserved.
	Name string
	// Data is any UTF-8 text without NUL. Browsers get "\n" in place of "\r" and "\r\n".
	Data string
}

// errNUL is the error for data with a NUL, which Firefox drops.
var errNUL = errors.New("its data has a NUL, which Firefox drops: encode the data, for example in JSON")

// check returns why e is invalid. The error quotes no topic or data, which may be private.
func (e *Event) check() error {
	switch {
	case len(e.Topics) == 0:
		return errors.New("it has no topic")
	case slices.Contains(e.Topics, ""):
		return errors.New("a topic is empty")
	case strings.ContainsFunc(e.Name, invalidInName):
		return errors.New(`its name may contain only ASCII letters, digits and "-_.:/"`)
	case slices.Contains(reservedNames, e.Name):
		return fmt.Errorf("the name %q is reserved", e.Name)
	case !utf8.ValidString(e.Data):
		return errors.New("its data is not UTF-8: encode binary data, for example in base64")
	}
	return nil
}

func invalidInName(r rune) bool {
	alphanumeric := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
	return !alphanumeric && !strings.ContainsRune("-_.:/", r)
}

// size returns the bytes that count against MaxBytes.
func (e *Event) size() int {
	size := len(e.Name) + len(e.Data)
	for _, topic := range e.Topics {
		size += len(topic)
	}
	return size
}
