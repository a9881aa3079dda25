// Package acomm sends requests to tasks and receives their responses later, over unix sockets and HTTP. It has the API
// of mistifyio/acomm and speaks its protocol.
//
// A [Request] names a task, its arguments and a response hook, the URL for the [Response]. The receiver acknowledges
// the request, runs the task, and sends the response to the hook. A [Tracker] provides such a hook and calls the
// handlers of the request to which a response belongs:
//
//	req, err := acomm.NewRequest("CPUInfo", tracker.URL().String(), args, onSuccess, onError)
//	if err != nil {
//		return err
//	}
//	if err := tracker.TrackRequest(req, 0); err != nil {
//		return err
//	}
//	if err := acomm.Send(config.CoordinatorURL(), req); err != nil {
//		tracker.RemoveRequest(req)
//		return err
//	}
//
// Each exchange of a message and its acknowledgement takes at most ten seconds. Messages are limited to 64 MiB. Package
// gateway/unixsocket of kith describes the protocol.
package acomm

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/kith-go/kith/internal/net/acomm"
)

// Errors for nil arguments, with the same texts as in mistifyio/acomm, where that package has such
// an error.
var (
	errNoAddr    = errors.New("missing addr")
	errNoConn    = errors.New("missing conn")
	errNoRequest = errors.New("missing request")
)

// Send sends payload, a [*Request] or [*Response], to a URL with the scheme unix, http or https, and waits for the
// acknowledgement. If the receiver refuses it, the error has the receiver's text.
func Send(addr *url.URL, payload interface{}) error {
	if addr == nil {
		return errNoAddr
	}
	return acomm.Send(context.Background(), addr, payload)
}

// SendConnData writes payload to conn, as JSON after its length.
func SendConnData(conn net.Conn, payload interface{}) error {
	if conn == nil {
		return errNoConn
	}

	data, err := json.Marshal(payload)
	if err != nil {
		return err
	}
	return acomm.WriteFrame(conn, data)
}

// UnmarshalConnData reads what SendConnData has written, and decodes it into dest. It blocks until the data is
// complete.
func UnmarshalConnData(conn net.Conn, dest interface{}) error {
	if conn == nil {
		return errNoConn
	}

	data, err := acomm.ReadFrame(conn)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, dest)
}

// Stream copies the stream at addr, the StreamURL of a response, to dest. It blocks until the stream ends.
func Stream(dest io.Writer, addr *url.URL) error {
	switch {
	case dest == nil:
		return errors.New("missing dest") // check first, because a stream can be opened only once
	case addr == nil:
		return errNoAddr
	}

	src, err := acomm.OpenStream(context.Background(), addr)
	if err != nil {
		return err
	}
	defer src.Close()
	_, err = io.Copy(dest, src)
	return err
}

// ProxyStreamHandler answers HTTP requests with the stream at the URL in the parameter addr. It connects to any URL
// that the client names: serve it to trusted clients only.
func ProxyStreamHandler(w http.ResponseWriter, r *http.Request) {
	acomm.StreamHandler(func(*url.URL) bool { return true })(w, r)
}
