package httpapi

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/quantity"
	"github.com/kith-go/kith/kv"
)

// maxTimeout bounds how long a client can make a request wait for the cluster.
const maxTimeout = 25 * time.Second

// parameters holds the query parameters of a request. err is the first error in them. Unknown
// parameters are errors, so that a misspelt condition is not silently ignored.
type parameters struct {
	values url.Values
	err    error
	waited time.Duration // the part of the timeout that has passed in a queue

	endTurn func() // ends the turn of a large body; nil without one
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
		} else if len(values) > 1 && name != httpwire.FenceParameter {
			p.fail("%s is given twice", name)
		} else if i := slices.IndexFunc(values, hasControl); creates && i >= 0 {
			p.fail("%s contains control characters: %.100q", name, values[i])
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

// integer is number with a sign.
func (p *parameters) integer(name string) int64 {
	return parameter(p, name, "an integer of 64 bits", func(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) })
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
// unit, such as "1.5s" or "7d".
func ParseDuration(text string) (time.Duration, error) {
	d, err := quantity.Duration(text)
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

// conditions returns the conditions of a write: its fences, and at most one on the key. if-rev is
// the current revision of the key, and rev is that revision plus one.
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
	return append(p.fences(), all...)
}

// context returns the context of a request that the cluster answers, with the parameter timeout. It
// ends with the request at the latest. It is called after all parameters were read, and fails if
// any of them is invalid.
func (p *parameters) context(r *http.Request) (context.Context, error) {
	timeout := p.timeout()
	if p.err != nil {
		return nil, p.err
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout-p.waited)
	context.AfterFunc(r.Context(), cancel)
	return ctx, nil
}

func (p *parameters) timeout() time.Duration {
	return min(cmp.Or(p.duration("timeout"), httpwire.ClusterTimeout), maxTimeout)
}

// patience returns how long a request may wait for its turn. It leaves half of the time for the
// work. Package client gives up a connection that is not read for ten seconds.
func (p *parameters) patience() time.Duration { return min(p.timeout()/2, httpwire.ClusterTimeout) }
