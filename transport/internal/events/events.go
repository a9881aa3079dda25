//lint:file-ignore SA1019 This package implements the deprecated names.

// Package events lets kith's engines honour the deprecated field Events of transport.Setup.
package events

import "github.com/kith-go/kith/transport"

// Resolve returns s with callbacks that forward to s.Events, if a program has set or replaced that
// field. Otherwise it returns s.
func Resolve(s transport.Setup) transport.Setup {
	if _, unchanged := s.Events.(interface{ RepeatsCallbacks() }); unchanged || s.Events == nil {
		return s
	}

	s.OnDialError = s.Events.Failed
	s.OnOpen = func(c transport.Conn, r transport.Remote) transport.Receiver {
		r.Ours = r.Dialed
		return receiver{s.Events.Opened(c, r)}
	}
	return s
}

type receiver struct{ transport.Line }

// Receive implements transport.Receiver.
func (r receiver) Receive(head, body []byte) { r.Received(head, body) }
