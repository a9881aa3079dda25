package peering

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kith-go/kith/transport"
)

// The first byte of a message says what it is. Nodes use the values from 128 to 191, which are
// listed here and in the package comment. The other values belong to clients.
const (
	FrameBundle   = 128 + iota // packets, as transport.AppendPacket writes them
	FrameSingle                // size of the body, head; the body, or its first part, is a second frame
	FrameHello                 // version, incarnation, heartbeat, name, intended receiver, cluster ID, abilities
	FrameWelcome               // version, incarnation, heartbeat, name, abilities
	FrameRefusal               // reason, text
	FrameBeat                  // heartbeat
	FrameAck                   // number of bytes received on this connection
	FramePart                  // the next part of a body is a second frame
	FrameBulk                  // FrameSingle for a body whose parts may have other messages between them
	FrameBulkPart              // the next part of that body
	FramePing                  // asks for a pong
	FramePong                  // all messages before the ping have arrived
	ownFrames     = 128
)

// hasBody reports whether messages of this kind have a second frame.
func hasBody(kind byte) bool {
	return kind == FrameSingle || kind == FramePart || kind == FrameBulk || kind == FrameBulkPart
}

const (
	// wireVersion is part of hello and welcome. Later versions may append fields to them.
	wireVersion = 1
	// filler precedes the abilities. It has no meaning, but ends the greeting of release 0.13.0.
	filler = 1
	// MaxName is the maximum length of a name in a greeting, in bytes.
	MaxName = 255
)

// Reason says why a connection was refused. Programs use this code, and the refusal also has a text
// for people.
type Reason byte

// The reasons of a refusal.
const (
	RefusedVersion   Reason = 1 + iota // hello malformed or of another version
	RefusedReceiver                    // hello for another node
	RefusedUnlisted                    // neither a peer nor an observer, or of another cluster
	RefusedIdentity                    // name and key do not match
	RefusedStale                       // a newer incarnation is connected
	RefusedNoHello                     // the first message was not a hello
	RefusedMalformed                   // malformed message
)

var (
	errFrame      = errors.New("kith: malformed frame")
	errEmptyFrame = fmt.Errorf("%w: empty frame", errFrame)
	errVersion    = errors.New("kith: unsupported version of the wire protocol")
)

// Greeting is the content of a hello or welcome.
type Greeting struct {
	From      transport.Identity
	Heartbeat time.Duration // milliseconds on the wire
	To        string        // empty in a welcome
	ClusterID string        // the sender's; empty in a welcome, and without a cluster
	Abilities transport.Abilities
}

// AppendHello appends a hello to dst.
func AppendHello(dst []byte, g Greeting) []byte {
	dst = appendName(appendGreeting(dst, FrameHello, g), g.To)
	return appendAbilities(appendName(dst, g.ClusterID), g)
}

// AppendWelcome appends a welcome to dst.
func AppendWelcome(dst []byte, g Greeting) []byte {
	return appendAbilities(appendGreeting(dst, FrameWelcome, g), g)
}

func appendAbilities(dst []byte, g Greeting) []byte {
	return binary.BigEndian.AppendUint64(append(dst, filler), uint64(g.Abilities))
}

func appendGreeting(dst []byte, kind byte, g Greeting) []byte {
	dst = append(dst, kind, wireVersion)
	dst = binary.BigEndian.AppendUint64(dst, g.From.Incarnation)
	dst = binary.BigEndian.AppendUint32(dst, uint32(g.Heartbeat.Milliseconds()))
	return appendName(dst, g.From.Name)
}

func appendName(dst []byte, name string) []byte {
	return append(append(dst, byte(len(name))), name...)
}

// ParseGreeting parses a hello or welcome. It ignores what follows the known fields.
func ParseGreeting(frame []byte) (g Greeting, err error) {
	if len(frame) < 15 || frame[0] != FrameHello && frame[0] != FrameWelcome {
		return Greeting{}, fmt.Errorf("%w: greeting of %d bytes", errFrame, len(frame))
	}
	if frame[1] != wireVersion {
		return Greeting{}, fmt.Errorf("%w: version %d, but this node supports %d", errVersion, frame[1], wireVersion)
	}
	g.From.Incarnation = binary.BigEndian.Uint64(frame[2:])
	g.Heartbeat = time.Duration(binary.BigEndian.Uint32(frame[10:])) * time.Millisecond
	rest := frame[14:]
	if g.From.Name, rest, err = cutName(rest); err == nil && frame[0] == FrameHello {
		g.To, rest, err = cutName(rest)
		if len(rest) > 0 && rest[0] == 0 { // no cluster ID
			rest = rest[1:]
		} else {
			g.ClusterID, rest, _ = cutName(rest)
		}
	}
	if err != nil {
		return Greeting{}, err
	}
	if len(rest) >= 1+8 {
		g.Abilities = transport.Abilities(binary.BigEndian.Uint64(rest[1:]))
	}
	return g, nil
}

func cutName(b []byte) (name string, rest []byte, err error) {
	if len(b) == 0 || len(b) < 1+int(b[0]) {
		return "", nil, fmt.Errorf("%w: truncated name in a greeting", errFrame)
	}
	text := b[1 : 1+int(b[0])]
	if len(text) == 0 || !utf8.Valid(text) {
		return "", nil, fmt.Errorf("%w: invalid name %.40q in a greeting", errFrame, text)
	}
	return string(text), b[1+len(text):], nil
}

// RefusedError means that one side of a connection refused it.
type RefusedError struct {
	Reason Reason
	Text   string
}

// Error returns the text of the refusal.
func (e *RefusedError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the error that programs can match.
func (e *RefusedError) Unwrap() error { return &transport.RefusedError{Text: e.Text} }

func refuse(why Reason, format string, args ...any) error {
	return &RefusedError{why, fmt.Sprintf(format, args...)}
}

func refuseNoHello() error { return refuse(RefusedNoHello, "the first message must be a hello") }

// Refusal returns the message that reports to the peer why err ends the connection, or nil if err
// is not about something that the other side sent.
func Refusal(err error) []byte {
	if e, ok := errors.AsType[*RefusedError](err); ok {
		return append([]byte{FrameRefusal, byte(e.Reason)}, e.Text...)
	}
	if errors.Is(err, errFrame) || errors.Is(err, transport.ErrTooLarge) {
		return append([]byte{FrameRefusal, byte(RefusedMalformed)}, err.Error()...)
	}
	return nil
}

// maxRefusal limits how much of a refusal's text is kept.
const maxRefusal = 512

// ParseRefusal parses a refusal.
func ParseRefusal(frame []byte) (*RefusedError, error) {
	if len(frame) < 2 || frame[0] != FrameRefusal {
		return nil, fmt.Errorf("%w: refusal of %d bytes", errFrame, len(frame))
	}
	text := frame[2:min(len(frame), 2+maxRefusal)]
	return &RefusedError{Reason: Reason(frame[1]), Text: strings.ToValidUTF8(string(text), "?")}, nil
}

func appendAck(dst []byte, received uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, FrameAck), received)
}

func parseAck(frame []byte) (received uint64, err error) {
	if len(frame) < 9 || frame[0] != FrameAck {
		return 0, fmt.Errorf("%w: acknowledgement of %d bytes", errFrame, len(frame))
	}
	return binary.BigEndian.Uint64(frame[1:]), nil
}
