package acomm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/kith-go/kith/internal/base/redact"
)

// Timeout limits each exchange of a message and its acknowledgement.
const Timeout = 10 * time.Second

// ErrNoAck means that a message was sent and not acknowledged: the receiver may process it. After
// other errors of Send, the receiver does not process the message.
var ErrNoAck = errors.New("the message was not acknowledged")

// UnixURL returns the URL of a unix socket.
func UnixURL(path string) *url.URL { return &url.URL{Scheme: "unix", Path: path} }

// Send sends a Request or Response to a unix socket or an HTTP server, and waits for the acknowledgement until ctx
// ends, at most for Timeout. If the receiver refuses the message, the error has the text of the refusal.
func Send(ctx context.Context, to *url.URL, message any) error {
	payload, err := json.Marshal(message)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var reply []byte
	switch to.Scheme {
	case "unix":
		reply, err = exchange(ctx, to.Path, payload)
	case "http", "https":
		reply, err = post(ctx, to, payload)
		err = redact.Error(err) // net/http shows the user and the query
	default:
		return errors.New("unknown url type")
	}
	if err != nil {
		return err
	}
	var ack Response
	if err := json.Unmarshal(reply, &ack); err != nil {
		return fmt.Errorf("%w: %w", ErrNoAck, err)
	}
	if ack.Error != "" {
		return errors.New(ack.Error)
	}
	return nil
}

func exchange(ctx context.Context, path string, payload []byte) ([]byte, error) {
	conn, err := dial(ctx, path)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	failed := WriteFrame(conn, payload)
	reply, err := ReadFrame(conn) // read even after a write error: a receiver can refuse a message before it has read all of it
	switch {
	case err == nil:
		return reply, nil
	case failed != nil:
		return nil, failed
	}
	return nil, fmt.Errorf("%w by %s: %w", ErrNoAck, path, err)
}

// dial connects to a unix socket. The connection times out when ctx ends.
func dial(ctx context.Context, path string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	return dialed{conn, stop}, nil
}

type dialed struct {
	net.Conn
	stop func() bool
}

func (c dialed) Close() error {
	c.stop()
	return c.Conn.Close()
}

// post accepts any HTTP status: only the body counts.
func post(ctx context.Context, to *url.URL, payload []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(payload))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := httpClient().Do(r)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoAck, err)
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(response.Body, MaxFrame))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoAck, err)
	}
	return reply, nil
}

// httpClient returns a client that leaves no connection open.
func httpClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
}
