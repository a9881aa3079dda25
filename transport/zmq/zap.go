//go:build cgo

package zmq

import (
	"encoding/hex"

	libzmq "github.com/pebbe/zmq4"
)

const (
	// zapEndpoint is where libzmq asks whether a key may connect (ZeroMQ RFC 27).
	zapEndpoint = "inproc://zeromq.zap.01"
	zapVersion  = "1.0"
	zapDomain   = "kith"
)

// authenticate answers requests of libzmq.
func (e *Engine) authenticate(handler *libzmq.Socket) {
	for {
		request, err := handler.RecvMessageBytes(libzmq.DONTWAIT)
		if err != nil {
			return
		}
		_, _ = handler.SendMessageDontwait(e.answer(request)...)
	}
}

// answer accepts or rejects a request. The request's frames are version, request ID, domain,
// address, identity, mechanism and credentials, which for CURVE are the public key. The user ID in
// the answer is that key, in hexadecimal.
func (e *Engine) answer(request [][]byte) []any {
	var id []byte
	if len(request) > 1 {
		id = request[1]
	}
	if len(request) == 7 && string(request[0]) == zapVersion && string(request[2]) == zapDomain && string(request[5]) == "CURVE" {
		// libzmq does not connect again after a rejection. So a key that may become known gets a
		// connection, whose messages are refused until then.
		if e.node.MayKnowLater() || e.node.User(request[6]) != "" {
			return []any{zapVersion, id, "200", "OK", hex.EncodeToString(request[6]), ""}
		}
		e.node.Rejected(request[6], string(request[3]))
	}
	return []any{zapVersion, id, "400", "unknown key", "", ""}
}
