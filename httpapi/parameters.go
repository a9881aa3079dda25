package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/net/httpwire"
	"github.com/kith-go/kith/kv"
)

const (
	// maxBodies bounds the bodies of all requests in progress, in bytes.
	maxBodies = 64 << 20
	// maxTimeout bounds how long a client can make a request wait for the cluster.
	maxTimeout = 25 * time.Second
)

// parameters are those in the query of a request. err is the first fault. Unknown parameters
// are faults: a misspelt condition must not become no condition.
type parameters struct {
	values url.Values
	err    error
}

// parse returns the parameters of r, of which only the known ones are allowed.
func parse(r *http.Request, known ...string) *parameters {
	p := new(parameters)
	var err error
	if p.values, err = url.ParseQuery(r.URL.RawQuery); err != nil {
		p.fail("malformed query: %v", err)
	}

	creates := r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodDelete
	for name, values := range p.values {
		if !slices.Contains(known, name) {
			p.fail("there is no parameter %q here; there are: %q", name, known)
		} else if len(values) > 1 {
			p.fail("%s is given twice", name)
		} else if creates && hasControl(values[0]) {
			p.fail("%s contains control characters: %.100q", name, values[0])
		}
	}

	segment, name := cutPath(r.URL.Path)
	if creates && hasControl(name) && slices.Contains([]string{"data", "watches", "locks", "groups"}, segment) { // package transport checks subjects
		p.fail("the name contains control characters: %.100q", name)
	}
	return p
}

// hasControl reports whether a name contains control characters. They would end up in terminals and
// logs. Names that exist already can still be read and deleted.
func hasControl(name string) bool { return strings.ContainsFunc(name, unicode.IsControl) }

func (p *parameters) fail(format string, args ...any) {
	if p.err == nil {
		p.err = invalid(format, args...)
	}
}

func (p *parameters) text(name string) string { return p.values.Get(name) }

// number returns a decimal number, 0 if it is not given.
func (p *parameters) number(name string) uint64 {
	return parameter(p, name, "a whole number", func(text string) (uint64, error) { return strconv.ParseUint(text, 10, 64) })
}

func (p *parameters) flag(name string) bool {
	return parameter(p, name, "true or false", strconv.ParseBool)
}

// duration returns a duration as [ParseDuration] reads it, 0 if it is not given.
func (p *parameters) duration(name string) time.Duration {
	return parameter(p, name, "a number of milliseconds, or a duration such as 1.5s", ParseDuration)
}

func parameter[T any](p *parameters, name, want string, parse func(string) (T, error)) (value T) {
	if !p.values.Has(name) {
		return value
	}
	value, err := parse(p.text(name))
	if err != nil {
		p.fail("%s is %q: want %s", name, p.text(name), want)
	}
	return value
}

// ParseDuration reads a duration as the API does: a number of milliseconds, or a number with a
// unit, such as "1.5s".
func ParseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if ms, notMS := strconv.ParseUint(text, 10, 64); notMS == nil {
		d, err = time.Duration(ms)*time.Millisecond, nil
		if ms > math.MaxInt64/uint64(time.Millisecond) {
			err = strconv.ErrRange
		}
	}

	if err != nil || d < 0 {
		return 0, errors.New("want a number of milliseconds, or a duration such as 1.5s")
	}
	return d, nil
}

// conditions returns the condition of a write, if the parameters have one: if-rev is the
// current revision of the key, rev that plus one.
func (p *parameters) conditions() (all []kv.Condition) {
	if n := p.number("rev"); n > 0 {
		all = append(all, kv.IfRevision(kv.Revision(n-1)))
	}

	if n := p.number("if-rev"); n > 0 {
		all = append(all, kv.IfRevision(kv.Revision(n)))
	}
	if p.flag("absent") {
		all = append(all, kv.IfAbsent())
	}
	if len(all) > 1 {
		p.fail("rev, if-rev and absent exclude each other")
	}
	return all
}

// context returns the context of a request that the cluster answers, with the parameter timeout. It
// ends with the request at the latest. It is called after all parameters were read, and fails if
// one has a fault.
func (p *parameters) context(r *http.Request) (context.Context, error) {
	timeout := cmp.Or(p.duration("timeout"), httpwire.ClusterTimeout)
	if p.err != nil {
		return nil, p.err
	}
	ctx, cancel := context.WithTimeout(r.Context(), min(timeout, maxTimeout))
	context.AfterFunc(r.Context(), cancel)
	return ctx, nil
}

// firstRead is how much memory a body gets before any of it has arrived. Bodies up to this size are
// always accepted, so that a few clients that send large ones slowly do not keep others from
// writing.
const firstRead = 4 << 10

// readCounted reads size bytes, or with -1 all, and adds what has arrived to memory. So a client
// that announces a large body and sends nothing takes no memory, and no part of maxBodies. It
// returns what it has added also with an error.
func readCounted(memory *atomic.Int64, body io.Reader, size int64) ([]byte, error) {
	next := func(n int64) int64 {
		if size >= 0 {
			return min(n, size)
		}
		return n
	}

	data := make([]byte, 0, next(firstRead))
	for int64(len(data)) != size {
		if len(data) == cap(data) {
			data = append(make([]byte, 0, next(2*int64(cap(data)))), data...)
		}

		n, err := body.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if memory.Add(int64(n)) > maxBodies && len(data) > firstRead {
			return data, fmt.Errorf("%w: the requests in progress have more than %d bytes", kith.ErrOverloaded, maxBodies)
		}
		if errors.Is(err, io.EOF) && (size < 0 || int64(len(data)) == size) {
			break
		}
		if err != nil {
			return data, err
		}
	}
	return data, nil
}

// readBody reads the body of r, which counts against maxBodies until the end of the request. A body
// that ends early is an error, never a shorter value. It is called after all other parameters were
// read, and fails if one has a fault.
func (h *Handler) readBody(w http.ResponseWriter, r *http.Request, p *parameters, limit int64) (data []byte, err error) {
	return h.readInto(&h.bodies, w, r, p, limit)
}

// readInto is readBody for a body that counts in memory. Requests that wait for others have a
// counter of their own, so that they never keep others from writing.
func (h *Handler) readInto(memory *atomic.Int64, w http.ResponseWriter, r *http.Request, p *parameters, limit int64) (data []byte, err error) {
	if p.err != nil {
		return nil, p.err
	}
	if r.ContentLength > limit {
		return nil, notDone(fmt.Errorf("%w: the body has %d bytes, the limit is %d", kv.ErrTooLarge, r.ContentLength, limit))
	}

	began := time.Now()
	data, err = readCounted(memory, http.MaxBytesReader(w, r.Body, limit), r.ContentLength)
	counted := int64(len(data))
	if err == nil {
		context.AfterFunc(r.Context(), func() { memory.Add(-counted) })
	} else {
		memory.Add(-counted)
	}

	if err != nil || time.Since(began) > time.Second { // the time for reading was part of the time for the reply
		http.NewResponseController(w).SetWriteDeadline(time.Now().Add(maxTimeout + h.writeTimeout))
	}
	if err == nil {
		return data, nil
	}
	if errors.Is(err, kith.ErrOverloaded) {
		return nil, notDone(err)
	}

	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		err = fmt.Errorf("%w: the body has more than %d bytes", kv.ErrTooLarge, limit)
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("%w: the body is incomplete", httpwire.ErrTimeout)
	} else {
		err = fmt.Errorf("%w: the body is incomplete: %w", kv.ErrInvalid, err)
	}
	return nil, notDone(err)
}
