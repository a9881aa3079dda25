package zmtp

import (
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/net/connlimit"
)

// A ZeroMQ client whose handshake fails sees only a time-out, so the node logs the cause.

// The remedies for a client, or a node, that cannot connect.
const (
	useVersion3   = "use a ZeroMQ library with ZMTP 3, such as libzmq 4"
	useCurve      = "this node has a cluster key: give a client the CURVE keys that `kith keygen curve NAME` prints, and a node the same key"
	useNull       = "this node has no cluster key: turn off CURVE and PLAIN in the client, or give this node the key"
	useServerKey  = "give a client the server key that `kith keygen curve NAME` prints for this cluster, and a node the same cluster key"
	useOwnKeyPair = "give the client both its public and its secret key from one run of `kith keygen curve NAME`"
	useDealer     = "connect with a REQ, DEALER or SUB socket"
	followWire    = "compare the client with docs/reference/wire.md"
)

// mismatchError is a handshake failure that is caused by a setting of the other end.
type mismatchError struct {
	cause  error
	remedy string // applies if this node has accepted the connection
}

func (e *mismatchError) Error() string { return e.cause.Error() }

func (e *mismatchError) Unwrap() error { return e.cause }

// explainBox replaces errBox with an error that says what a bad box means at this step of the
// handshake. It returns other errors unchanged.
func explainBox(err error, cause, remedy string) error {
	if !errors.Is(err, errBox) {
		return err
	}
	return &mismatchError{fmt.Errorf("%w: %s", errProtocol, cause), remedy}
}

// remedyForMechanism returns the remedy for a client that does not use this node's mechanism.
func remedyForMechanism(own string) string {
	if own == mechanismCurve {
		return useCurve
	}
	return useNull
}

// remedyFor returns the remedy for the error of a handshake. It returns "" for port scanners, health
// checks and broken connections, and for an unknown key, which package peering logs.
func remedyFor(err error) string {
	if mismatch, ok := errors.AsType[*mismatchError](err); ok {
		return mismatch.remedy
	}
	if errors.Is(err, errProtocol) && !errors.Is(err, errNotZeroMQ) {
		return followWire
	}
	return ""
}

// reportHandshake logs why the handshake of an accepted connection has failed, if there is a remedy.
// Clients retry many times a second, so each remedy is logged once a minute for each host.
func (e *Engine) reportHandshake(remote string, err error) {
	remedy := remedyFor(err)
	if remedy != "" && e.reports.Allow(connlimit.Host(remote).String()+remedy, time.Now()) {
		e.log.Warn("rejected a handshake on the message port", "from", remote, "error", err, "remedy", remedy)
	}
}
