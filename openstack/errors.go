package openstack

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/gophercloud/gophercloud/v2"
)

var (
	// ErrNoCredentials is returned by [Login] if neither the options nor the environment name a cloud.
	ErrNoCredentials = errors.New("openstack: no credentials: set Options.AuthURL, OS_CLOUD or OS_AUTH_URL")
	// ErrCredentials means that the identity service refused the credentials. Calls return it without asking again
	// for a minute, since repeated failures can lock a user out.
	ErrCredentials = errors.New("wrong credentials")
	// ErrClosed is returned by calls that need a login after [Client.Close].
	ErrClosed = errors.New("client is closed")
	// ErrNotFound matches replies with the status 404.
	ErrNotFound = errors.New("not found")
	// ErrConflict matches replies with the status 409, for example because a container is not empty.
	ErrConflict = errors.New("conflict")
	// ErrChecksum means that the data which arrived is not the data which was sent.
	ErrChecksum = errors.New("checksum mismatch")
)

// Error is a reply of a service that reports a failure.
type Error struct {
	// Op is what failed, for example "delete server 42".
	Op string
	// Status is the HTTP status code.
	Status int
	// RequestID identifies the request in the logs of the cloud. Operators ask for it.
	RequestID string
	// Message is the explanation of the service, if the reply has an explanation.
	Message string
}

// Error implements error.
func (e *Error) Error() string {
	var b strings.Builder
	text := http.StatusText(e.Status)
	if e.Status == statusRateLimited {
		text = "Rate Limited"
	}
	fmt.Fprintf(&b, "openstack: %s: %d %s", e.Op, e.Status, text)
	if e.Message != "" {
		b.WriteString(": " + e.Message)
	}
	if e.RequestID != "" {
		b.WriteString(" (request " + e.RequestID + ")")
	}
	return b.String()
}

// Is reports whether e matches [ErrCredentials], [ErrNotFound] or [ErrConflict].
func (e *Error) Is(target error) bool {
	switch target {
	case ErrCredentials:
		return e.Op == opLogin && e.Status == http.StatusUnauthorized
	case ErrNotFound:
		return e.Status == http.StatusNotFound
	case ErrConflict:
		return e.Status == http.StatusConflict
	}
	return false
}

const opLogin = "log in"

// wrap adds the operation to an error of gophercloud or net/http, and turns replies into an [Error].
// If the operation waited for a login that failed, wrap returns the error of the login.
func wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	err = asReply(op, err)
	if reply, ok := errors.AsType[*Error](err); ok {
		return reply
	}
	return fmt.Errorf("openstack: %s: %w", op, err)
}

// asReply turns an error of gophercloud into an [Error] if it is about a reply.
func asReply(op string, err error) error {
	if reply, ok := errors.AsType[gophercloud.ErrUnexpectedResponseCode](err); ok {
		return replyError(op, reply.Actual, reply.ResponseHeader, reply.Body)
	}
	return err
}

func replyError(op string, status int, header http.Header, body []byte) *Error {
	e := &Error{Op: op, Status: status, Message: message(body)}
	for _, name := range []string{"X-Openstack-Request-Id", "X-Compute-Request-Id", "X-Trans-Id"} {
		if e.RequestID = header.Get(name); e.RequestID != "" {
			break
		}
	}
	return e
}

// message returns the explanation in the body of a reply: most services send {"someName": {"message": "…"}}.
func message(body []byte) string {
	var reply map[string]json.RawMessage
	if json.Unmarshal(body, &reply) != nil {
		return ""
	}
	for _, value := range reply {
		var detail struct{ Message string }
		if json.Unmarshal(value, &detail) == nil && detail.Message != "" {
			return detail.Message
		}
	}
	return ""
}

// temporary reports whether a login that failed with err can succeed later without a change of the options.
func temporary(err error) bool {
	if reply, ok := errors.AsType[*Error](err); ok {
		switch reply.Status {
		case http.StatusTooManyRequests, statusRateLimited, http.StatusRequestTimeout:
			return true
		}
		return reply.Status >= 500
	}
	return !errors.Is(err, ErrClosed)
}
