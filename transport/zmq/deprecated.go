package zmq

import (
	"errors"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// Config is the former name of [zmtp.Config].
//
// Deprecated: Use zmtp.Config.
type Config = zmtp.Config

// RefusedError is the cause of a connection that one side has refused. Its field Text says why.
//
// Deprecated: Use [transport.RefusedError].
type RefusedError = transport.RefusedError

// ErrUnavailable is returned by the Start of the engine in a program that was built without cgo.
//
// Deprecated: Use package transport/zmtp, which every program has.
var ErrUnavailable = errors.New("zmq: this program was built without cgo, and so without libzmq: use the default engine, transport/zmtp")
