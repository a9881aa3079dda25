package forward

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"syscall"
)

// bodyErrorKinds are the errors that errors.Is still finds after a hop. A frameBodyError carries an
// index into this list, so add new errors at the end.
var bodyErrorKinds = []error{
	os.ErrDeadlineExceeded,
	io.ErrUnexpectedEOF,
	context.DeadlineExceeded,
	context.Canceled,
	http.ErrBodyReadAfterClose,
	http.ErrLineTooLong,
	net.ErrClosed,
	syscall.ECONNRESET,
	gzip.ErrChecksum,
	gzip.ErrHeader,
}

// bodyFailure is the payload of a frameBodyError.
type bodyFailure struct {
	err      error
	canceled bool // the server has canceled the request's context because of err
}

func (e *encoder) bodyFailure(f bodyFailure) {
	limit := int64(-1)
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](f.err); ok {
		limit = tooLarge.Limit
	}
	e.texts(f.err.Error())
	e.number(limit)

	kind := slices.IndexFunc(bodyErrorKinds, func(kind error) bool { return errors.Is(f.err, kind) })
	if kind >= 0 || f.canceled {
		e.number(int64(kind))
		e.flags(f.canceled)
	}
}

func (d *decoder) bodyFailure() (f bodyFailure) {
	text, limit, kind := d.text(), d.number(), int64(-1)
	if d.rest != "" {
		kind = d.number()
		d.flags(&f.canceled)
	}

	switch {
	case d.err != nil:
		f.err = d.err
	case limit >= 0:
		f.err = &http.MaxBytesError{Limit: limit}
	case kind < 0 || kind >= int64(len(bodyErrorKinds)):
		f.err = errors.New(text)
	case text == bodyErrorKinds[kind].Error():
		f.err = bodyErrorKinds[kind] // for comparisons with ==
	default:
		f.err = &readError{text, bodyErrorKinds[kind]}
	}
	return f
}

// readError has the text and the kind of an error at the entry. It is a net.Error.
type readError struct {
	text string
	kind error
}

func (e *readError) Error() string   { return e.text }
func (e *readError) Unwrap() error   { return e.kind }
func (e *readError) Timeout() bool   { return os.IsTimeout(e.kind) }
func (e *readError) Temporary() bool { return e.Timeout() }
