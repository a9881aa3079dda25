package forward

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"slices"
)

// This file keeps a handler that gives up without a reply from producing status 200.

// maxEmptySize is more than a compressor writes for an empty body.
const maxEmptySize = 128

// mayHaveGivenUp reports whether a move or a loss has ended the context before the reply has begun, and
// the call can still write. Many handlers then return without a reply, which their router or compressor
// completes with status 200. So only another status, a body, or a flush of an endless event stream
// begins the reply. Otherwise run answers 504.
func (w *writer) mayHaveGivenUp() bool {
	c := w.call
	return !c.begun.Load() && !c.cut.Load() && (c.interrupted.Load() != nil || c.server.calls.Err() != nil)
}

// isEndless reports whether the request is endless, or is a subscription that would be once its reply had begun.
func (w *writer) isEndless() bool {
	c := w.call
	return c.endless.Load() || c.server.front.isEndless == nil && w.isGet && namesEventStream(w.Header()["Content-Type"])
}

// opensEventStream reports whether a flush would begin the events of an endless request. Such a reply
// may be empty: a browser then connects again, which it does not after a 504.
func (w *writer) opensEventStream() bool {
	return w.isEndless() && namesEventStream(w.Header()["Content-Type"])
}

// isCompressed reports whether the handler or inner middleware has chosen an encoding for the body.
func (w *writer) isCompressed() bool {
	encoding := w.Header()["Content-Encoding"]
	return len(encoding) > 0 && encoding[0] != "" && encoding[0] != "identity" && !slices.Equal(encoding, w.encoding)
}

// writeCompressed is Write for a compressor whose handler may have given up. The compressor may still
// hold half a reply, so the body is refused. Only an endless request is meant to answer when its context
// ends: its reply begins once the body has content.
func (w *writer) writeCompressed(p []byte) (int, error) {
	n := min(len(p), maxEmptySize-len(w.withheld))
	if w.withheld = append(w.withheld, p[:n]...); !w.isEndless() {
		return 0, context.Cause(w.call.server.calls)
	}
	if !hasContent(w.withheld) {
		return n, nil
	}

	if err := w.beginBody(); err != nil {
		return 0, err
	}
	rest, err := w.ResponseWriter.Write(p[n:])
	return n + rest, err
}

// beginBody is begin for a write or a flush. It passes on what has been withheld.
func (w *writer) beginBody() error {
	if err := w.begin(); err != nil {
		return err
	}

	if w.flushes { // without the flush, HTTP/1 may choose a reply without trailers
		w.flushes = false
		_ = http.NewResponseController(w.ResponseWriter).Flush() // the next write reports a failure
	}
	if len(w.withheld) == 0 {
		return nil
	}

	_, err := w.ResponseWriter.Write(w.withheld)
	w.withheld = nil
	return err
}

// hasContent reports whether the beginning of a compressed body holds any data. For encodings other
// than gzip, it judges only by the size.
func hasContent(start []byte) bool {
	if len(start) >= maxEmptySize {
		return true
	}

	r, err := gzip.NewReader(bytes.NewReader(start))
	if err != nil {
		return false
	}
	n, _ := io.CopyN(io.Discard, r, 1)
	return n > 0
}
