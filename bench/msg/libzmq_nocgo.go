//go:build !cgo

package main

import (
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// haveLibzmq reports whether this build can run the systems that need libzmq.
const haveLibzmq = false

// Without cgo, the processes that need these run the program that -cgo names.
var (
	libzmqKinds  kinds
	newZMQEngine func(zmtp.Config) transport.Engine
)
