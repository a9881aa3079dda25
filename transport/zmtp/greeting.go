package zmtp

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/kith-go/kith/transport/internal/peering"
)

// A greeting begins with a signature and the major version. libzmq sends the signature at once, and
// the rest when it has read the other side's version.
const (
	signatureSize = 10
	versionedSize = signatureSize + 1
	greetingSize  = 64
)

var errNotZeroMQ = fmt.Errorf("%w: the program at the other end does not speak ZeroMQ", errProtocol)

// Mechanisms of a greeting.
const (
	mechanismNull  = "NULL"
	mechanismCurve = "CURVE"
)

// appendGreeting appends what both sides send first: signature, version, mechanism and role.
func appendGreeting(dst []byte, mechanism string, server bool) []byte {
	greeting := [greetingSize]byte{0: 0xff, 9: 0x7f, 10: 3, 11: 1}
	copy(greeting[12:32], mechanism)
	if server && mechanism == mechanismCurve {
		greeting[32] = 1
	}
	return append(dst, greeting[:]...)
}

// greeting reads and checks the other side's greeting. It checks each part on arrival, because versions
// before 3.0 have a shorter greeting.
func (r *reader) greeting(mechanism string) error {
	for _, size := range []int{signatureSize, versionedSize, greetingSize} {
		if err := r.fill(size); err != nil {
			return incompleteGreeting(r.buffered(), mechanism, err)
		}
		if err := checkGreeting(r.buffered()[:size], mechanism); err != nil {
			return err
		}
	}
	return r.skip(greetingSize)
}

// incompleteGreeting returns the error for a connection that has ended after these bytes. If libzmq
// reads a mechanism other than its own, it hangs up before it has sent more than its signature and
// version.
func incompleteGreeting(begin []byte, mechanism string, cause error) error {
	err := fmt.Errorf("the connection ended before a greeting: %w", cause)
	if len(begin) < signatureSize || len(begin) > versionedSize || !hasUsualSignature(begin) {
		return err
	}
	err = fmt.Errorf("the other end hung up in its greeting, as libzmq does if its mechanism is not %s: %w", mechanism, cause)
	return &mismatchError{err, remedyForMechanism(mechanism)}
}

// hasUsualSignature is stricter than checkGreeting, which accepts one in 512 random inputs.
func hasUsualSignature(greeting []byte) bool { return greeting[0] == 0xff && greeting[9] == 0x7f }

// checkGreeting checks the other side's greeting, or a prefix of the greeting that includes the
// signature. ZMTP 3.0 and 3.1 differ only in the form of subscriptions, and nodes accept both.
func checkGreeting(greeting []byte, mechanism string) error {
	if greeting[0] != 0xff || greeting[9]&1 == 0 {
		return errNotZeroMQ
	}

	err := checkVersionAndMechanism(greeting, mechanism)
	if err != nil && !hasUsualSignature(greeting) {
		return errNotZeroMQ
	}
	return err
}

func checkVersionAndMechanism(greeting []byte, mechanism string) error {
	if len(greeting) >= versionedSize && greeting[signatureSize] < 3 {
		return &mismatchError{fmt.Errorf("%w: the other end uses ZMTP 2.0 or earlier, which is not supported", errProtocol), useVersion3}
	}
	if len(greeting) < greetingSize {
		return nil
	}

	if theirs := strings.TrimRight(string(greeting[12:32]), "\x00"); theirs != mechanism {
		err := fmt.Errorf("%w: the other end uses the mechanism %.20q instead of %s; both ends need a cluster key, or none",
			errProtocol, theirs, mechanism)
		return &mismatchError{err, remedyForMechanism(mechanism)}
	}
	return nil
}

// The socket types that a node presents to the other side.
const (
	typeRouter = "ROUTER"
	typeDealer = "DEALER"
	typePub    = "PUB"
)

// serverType returns the type with which an accepted connection answers the other side's metadata.
func serverType(metadata []byte) string {
	if theirs, _ := property(metadata, "Socket-Type"); peering.IsSubscriber(theirs) {
		return typePub
	}
	return typeRouter
}

// The property with which both sides of a CURVE handshake agree to encrypt messages with AES-GCM.
const (
	cipherProperty = "X-Cipher"
	cipherAES      = "AES-256-GCM"
)

// appendMetadata appends the properties of this side's socket.
func appendMetadata(dst []byte, socketType string) []byte {
	dst = appendProperty(dst, "Socket-Type", socketType)
	return appendProperty(dst, "Identity", "")
}

func appendProperty(dst []byte, name, value string) []byte {
	dst = append(append(dst, byte(len(name))), name...)
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(value))), value...)
}

// property returns the value of a property, or "" if the property is missing.
func property(metadata []byte, name string) (string, error) {
	for len(metadata) > 0 {
		n := 1 + int(metadata[0])
		if len(metadata) < n+4 {
			return "", fmt.Errorf("%w: truncated metadata", errProtocol)
		}
		size := uint64(binary.BigEndian.Uint32(metadata[n:]))
		if uint64(len(metadata)-n-4) < size {
			return "", fmt.Errorf("%w: truncated metadata", errProtocol)
		}
		if strings.EqualFold(string(metadata[1:n]), name) {
			return string(metadata[n+4 : n+4+int(size)]), nil
		}
		metadata = metadata[n+4+int(size):]
	}
	return "", nil
}

// checkMetadata checks that the other side's socket is compatible with a socket of the given type.
func checkMetadata(metadata []byte, socketType string) error {
	value, err := property(metadata, "Socket-Type")
	switch {
	case err != nil:
		return err
	case value == "":
		return fmt.Errorf("%w: metadata without a socket type", errProtocol)
	case value == typeRouter, value == typeDealer, value == "REQ" && socketType == typeRouter, value == "REP" && socketType == typeDealer,
		peering.IsSubscriber(value) && socketType == typePub:
		return nil
	}
	return &mismatchError{fmt.Errorf("%w: a %.20s socket cannot connect to a %s", errProtocol, value, socketType), useDealer}
}

// errorOf returns the error that an ERROR command reports.
func errorOf(data []byte) error {
	reason := ""
	if len(data) > 0 && len(data) >= 1+int(data[0]) {
		reason = string(data[1 : 1+int(data[0])])
	}
	if strings.HasPrefix(reason, "4") { // a status of ZAP (RFC 27)
		return fmt.Errorf("%w (%s)", errRejected, reason)
	}
	return fmt.Errorf("%w: the other end reports the error %q", errProtocol, reason)
}
