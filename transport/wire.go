package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"unicode/utf8"
)

// A packet's head, in network byte order, is specified in docs/reference/wire.md:
//
//	offset  bytes
//	     0      1  kind
//	     1      1  flags, between nodes; a client sends 0, and its flags are ignored
//	     2      8  id
//	    10      4  value: milliseconds left, credit or status, depending on the kind
//	    14      2  length of the subject
//	    16      n  subject
//	     …         headers up to the end of the head: length (2), name, length (2), value
const (
	fixedHead = 16
	// MaxHead is the maximum size of a packet's head in bytes: subject and headers.
	MaxHead = 16 << 10
	// MaxSubject is the maximum length of a subject, topic or prefix in bytes.
	MaxSubject = 1 << 10
)

// kind is the type of a packet. Values from 128 on are reserved for engines.
type kind byte

const (
	kindRequest     kind = 1 + iota // id, value = milliseconds left (0: no limit), subject, headers, body
	kindReply                       // id, headers, body
	kindError                       // id, value = status, subject = code, body = text; for id 0, see announceDrain
	kindCancel                      // id: the caller no longer waits
	kindSend                        // subject, headers, body
	kindPublish                     // subject = topic, headers, body
	kindSubscribe                   // id, subject = prefix
	kindUnsubscribe                 // subject = prefix
	kindSubscribed                  // id: the subscription is active
	kindLag                         // id = number of publications dropped at this point
	kindOpen                        // id, subject, headers: opens a stream
	kindData                        // id, body
	kindEnd                         // id: this side sends no more data
	kindReset                       // id, value = status, subject = code, body = text
	kindCredit                      // id, value = additional bytes that may be sent

	// Only between the nodes of a fleet: see relay.go, registry.go and directory.go.
	kindRelay     // subject = topic, the publisher's name as the first header, headers, body
	kindGap       // id = number of missing publications (0: unknown), subject = publisher
	kindOffer     // headers = changes of the sender's handlers, by subject
	kindWatch     // id, subject: the sender wants to know which nodes handle it
	kindUnwatch   // id
	kindProviders // id, value = lastPart or 0, headers = changes, by node

	// Only between nodes: see refusal.go.
	kindRefused // id, value = the kind of a packet that exceeds Limits.Prefixes
)

// Package peering converts the messages of plain sockets into these packets; see plain.go. These
// kinds never appear on the wire, where a client's head cannot begin with such a byte.
const (
	kindPlainRequest     kind = 32 + iota // as kindRequest, but value 0 = plainTimeout; header = node, leader or shard
	kindPlainSubscribe                    // subject = prefix
	kindPlainUnsubscribe                  // subject = prefix
)

const (
	// wantsRelayed is the value of kindSubscribe from nodes that understand kindRelay.
	wantsRelayed = 1
	// hasCarried is the value of kindSubscribed from a carrier; see carrier.go.
	hasCarried = 1
	// lastPart is the value of the kindProviders that completes a report.
	lastPart = 1
)

// flagForLeader marks a kindRequest that only the leader of a group may run. The value of the first
// header is the group. A node sends it only to nodes with the ability checksLead.
const flagForLeader = 1

// status says why a request or stream failed at the peer, and so whether the handler ran.
type status uint32

const (
	statusHandler    status = 1 + iota // the handler returned an error
	statusPanic                        // the handler panicked
	statusNoHandler                    // did not run
	statusOverloaded                   // did not run
	statusExpired                      // did not run: the deadline passed first
	statusTooLarge                     // the handler ran, but its reply is too large
	statusClosing                      // did not run: the node is closing
	statusStopped                      // streams only: the other side reads no more
	statusGaveUp                       // the handler returned because its deadline passed
	statusUnknown                      // the handler returned an error and does not know what became of the request
)

// Header holds the metadata of a message, such as "content-type". Names and values are
// UTF-8; together with the subject they must fit into MaxHead bytes.
type Header map[string]string

const (
	// ContentType names the media type of the body.
	ContentType = "content-type"
	// Traceparent is the W3C trace context. Calls that a handler makes with its own context
	// carry the value that it received.
	Traceparent = "traceparent"
	// Tracestate accompanies Traceparent.
	Tracestate = "tracestate"
)

// packet is a packet to be sent. Which fields are set depends on the kind.
type packet struct {
	kind    kind
	id      uint64
	value   uint32
	subject string // valid according to checkSubject, or a code
	header  Header
	body    []byte

	leaderOf string // the group for flagForLeader, or ""
}

// appendHead appends the packet's head to dst. It fails if the headers are invalid or too large.
func (p packet) appendHead(dst []byte) ([]byte, error) {
	start := len(dst)
	dst = append(dst, byte(p.kind), 0)
	dst = binary.BigEndian.AppendUint64(dst, p.id)
	dst = binary.BigEndian.AppendUint32(dst, p.value)
	dst = appendText(dst, p.subject)
	if p.leaderOf != "" {
		dst[start+1] = flagForLeader
		dst = appendText(appendText(dst, leaderHeader), p.leaderOf)
	}
	if len(p.header) > 0 {
		names := make([]string, 0, 8) // on the stack
		for name := range p.header {
			names = append(names, name)
		}
		slices.Sort(names)

		for _, name := range names {
			value := p.header[name]
			if name == "" || len(name)+len(value) > MaxHead || !utf8.ValidString(name) || !utf8.ValidString(value) {
				return dst[:start], fmt.Errorf("kith: invalid header %.40q: empty name, not UTF-8, or too large", name)
			}
			dst = appendText(appendText(dst, name), value)
		}
	}
	if size := len(dst) - start; size > MaxHead {
		return dst[:start], fmt.Errorf("%w: subject and headers have %d bytes, the limit is %d", ErrTooLarge, size, MaxHead)
	}
	return dst, nil
}

func appendText(dst []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(s))), s...)
}

var errMalformed = errors.New("kith: malformed packet")

// head is the parsed head of a received packet. Its slices refer to the packet.
type head struct {
	kind    kind
	flags   byte
	id      uint64
	value   uint32
	subject []byte
	headers []byte // validated by parseHead
}

// parseHead parses and validates a whole head.
func parseHead(b []byte) (head, error) {
	if len(b) < fixedHead || len(b) > MaxHead {
		return head{}, fmt.Errorf("%w: head of %d bytes", errMalformed, len(b))
	}
	h := head{kind: kind(b[0]), flags: b[1], id: binary.BigEndian.Uint64(b[2:]), value: binary.BigEndian.Uint32(b[10:])}
	h.subject, h.headers = cutText(b[fixedHead-2:])
	if h.headers == nil || len(h.subject) > MaxSubject || !utf8.Valid(h.subject) {
		return head{}, fmt.Errorf("%w: subject truncated, too long or not UTF-8", errMalformed)
	}
	for rest := h.headers; len(rest) > 0; {
		var name, value []byte
		name, rest = cutText(rest)
		if value, rest = cutText(rest); rest == nil || len(name) == 0 || !utf8.Valid(name) || !utf8.Valid(value) {
			return head{}, fmt.Errorf("%w: header %.40q truncated, without a name or not UTF-8", errMalformed, name)
		}
	}
	return h, nil
}

// cutText returns the text at the beginning of b and what follows it, or nil if b is too short.
func cutText(b []byte) (text, rest []byte) {
	if len(b) < 2 {
		return nil, nil
	}
	n := 2 + int(binary.BigEndian.Uint16(b))
	if n > len(b) {
		return nil, nil
	}
	return b[2:n], b[n:]
}

// header returns the headers, nil if there are none. The last of several values for one name wins.
func (h head) header() Header {
	if len(h.headers) == 0 {
		return nil
	}
	out := Header{}
	for name, value := range h.eachHeader {
		out[string(name)] = string(value)
	}
	return out
}

// find returns the value of one header, or nil, without the cost of a map.
func (h head) find(name string) (value []byte) {
	for n, v := range h.eachHeader {
		if string(n) == name {
			value = v
		}
	}
	return value
}

// eachHeader yields the name and the value of each header.
func (h head) eachHeader(yield func(name, value []byte) bool) {
	for rest := h.headers; len(rest) > 0; {
		var name, value []byte
		name, rest = cutText(rest)
		if value, rest = cutText(rest); !yield(name, value) {
			return
		}
	}
}

// cutLeaderOf removes the header of flagForLeader, and returns the group. Without the flag it returns "".
func (h *head) cutLeaderOf() string {
	if h.kind != kindRequest || h.flags&flagForLeader == 0 {
		return ""
	}

	var group []byte
	_, h.headers = cutText(h.headers)
	group, h.headers = cutText(h.headers)
	return string(group)
}

// AppendPacket appends a packet to a bundle, with which an engine can move many small
// packets as one frame: length of the head (2 bytes), length of the body (4), head, body.
func AppendPacket(bundle []byte, p Packet) []byte {
	bundle = binary.BigEndian.AppendUint16(bundle, uint16(len(p.Head)))
	bundle = binary.BigEndian.AppendUint32(bundle, uint32(len(p.Body)))
	return append(append(bundle, p.Head...), p.Body...)
}

// Packets returns the packets of a bundle. They refer to the bundle's memory. If the
// bundle is malformed, the last element is an error.
func Packets(bundle []byte) iter.Seq2[Packet, error] {
	return func(yield func(Packet, error) bool) {
		for len(bundle) > 0 {
			var headEnd, end uint64
			if len(bundle) >= 6 {
				headEnd = 6 + uint64(binary.BigEndian.Uint16(bundle))
				end = headEnd + uint64(binary.BigEndian.Uint32(bundle[2:]))
			}
			if headEnd <= 6 || end > uint64(len(bundle)) {
				yield(Packet{}, fmt.Errorf("%w: truncated bundle", errMalformed))
				return
			}
			p := Packet{Head: bundle[6:headEnd:headEnd], Body: bundle[headEnd:end:end]}
			bundle = bundle[end:]
			if !yield(p, nil) {
				return
			}
		}
	}
}
