package httpwire

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"

	"github.com/kith-go/kith/transport"
)

// messagePrefix begins the HTTP names of the headers of a message, except for sharedHeaders.
const messagePrefix = "X-Message-"

// sharedHeaders have the same name and meaning in HTTP and in a message.
var sharedHeaders = []string{transport.ContentType, transport.Traceparent, transport.Tracestate}

// HTTPHeader returns the name in HTTP of a header of a message.
func HTTPHeader(name string) string {
	if slices.ContainsFunc(sharedHeaders, func(shared string) bool { return strings.EqualFold(name, shared) }) {
		return name
	}
	return messagePrefix + name
}

// MessageHeaders extracts the headers of a message from HTTP headers. It returns nil if there are
// none.
func MessageHeaders(from http.Header) transport.Header {
	header := transport.Header{}
	for _, name := range sharedHeaders {
		if value := from.Get(name); value != "" {
			header[name] = value
		}
	}

	prefix := textproto.CanonicalMIMEHeaderKey(messagePrefix)
	for name, values := range from {
		if rest, ok := strings.CutPrefix(name, prefix); ok && rest != "" && len(values) > 0 {
			header[strings.ToLower(rest)] = values[0]
		}
	}

	if len(header) == 0 {
		return nil
	}
	return header
}
