package redis

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/transport"
)

// clientError is an error whose text clients compare.
type clientError string

func (e clientError) Error() string { return string(e) }

const (
	errUndefined clientError = "Undefined function"
	errTimeout   clientError = "timeout"
	errPanicked  clientError = "error"
	errSource    clientError = "cerbas authorization - invalid source"
	errUser      clientError = "cerbas authorization - invalid user"
)

// channel returns the name of the channel and the list for the reply to a request.
func (g *Gateway) channel(number string) string {
	padding := strings.Repeat("0", max(10-len(number), 0))
	return fmt.Sprintf("%s%d-%s%s", channelStart, g.target.database, padding, number)
}

// serve answers one entry of the queue.
func (g *Gateway) serve(ctx context.Context, call, entry string) {
	number, body, taken := strings.Cut(entry, " ")
	g.active.Add(1)
	defer g.active.Add(-1)

	q, malformed := decodeRequest(body)
	r := &reply{call: call, channel: g.channel(number), to: q.destination(), made: time.Now()}

	var data []byte
	err := g.check(q, malformed)
	switch {
	case !taken:
		err = errors.New("the gateway that called the function has died; the function may have run")
	case body == "":
		// The client may have pushed its number twice, and the function may be running for the
		// first push. So delay this error, and send it only to clients that are still waiting then.
		err = errors.New("bad call: there is no request of this number")
		r.rejection = err.Error()
		r.made = r.made.Add(g.options.Timeout + time.Second)
	case err != nil:
		r.rejection = err.Error()
	default:
		data, err = g.call(ctx, q)
		r.made = time.Now()
	}
	if err == errUndefined {
		r.rejection = fmt.Sprintf("%s %.64q", err, q.Func)
	}

	g.calls.Add(1)
	if err != nil {
		g.failed.Add(1)
	}
	r.encode(data, err)
	g.send(r)
}

// check returns the error for a request that may not be served. malformed is why the request could
// not be decoded, or nil.
func (g *Gateway) check(r request, malformed error) error {
	switch o := g.options; {
	case len(o.Sources) > 0 && !slices.Contains(o.Sources, string(r.Source)):
		return errSource
	case len(o.Users) > 0 && !slices.Contains(o.Users, string(r.User)):
		return errUser
	case malformed != nil:
		return fmt.Errorf("bad call: %w", malformed)
	case len(o.Functions) > 0 && !slices.Contains(o.Functions, r.Func), strings.HasPrefix(r.Func, "kith."):
		return errUndefined
	}
	return nil
}

// call runs the function that a request names and returns its result as JSON. The text of the error
// is what the client receives.
func (g *Gateway) call(ctx context.Context, r request) ([]byte, error) {
	if len(r.Args) == 0 || string(r.Args) == "null" {
		r.Args = json.RawMessage("{}")
	}
	ctx, cancel := context.WithTimeout(ctx, g.options.Timeout)
	defer cancel()
	// Compact, because a handler's cache compares bytes.
	reply, err := g.node.Call(ctx, r.Func, compact(r.Args), transport.WithHeader(transport.Header{transport.ContentType: "application/json"}))
	if err != nil {
		return nil, callError(ctx, err)
	}
	if json.Valid(reply.Body) {
		return compact(reply.Body), nil
	}
	return encodeString(string(reply.Body)), nil
}

// callError returns the error for the client.
func callError(ctx context.Context, err error) error {
	remote, _ := errors.AsType[*transport.RemoteError](err)
	deadline, _ := ctx.Deadline()
	late := time.Until(deadline) < 10*time.Millisecond // the function's context may end a moment earlier
	switch {
	case late, errors.Is(err, transport.ErrTimedOut), remote != nil && remote.Code == "timeout":
		return errTimeout
	case remote != nil && remote.Code == "panic":
		return errPanicked
	case remote != nil:
		return errors.New(remote.Text)
	case errors.Is(err, transport.ErrNoHandler), errors.Is(err, transport.ErrSubject):
		return errUndefined
	}
	return err
}

// compact removes white space from valid JSON.
func compact(value []byte) []byte {
	var out bytes.Buffer
	_ = json.Compact(&out, value)
	return out.Bytes()
}

// encodeString returns s as JSON.
func encodeString(s string) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(s)
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}
