package transport

import (
	"context"
	"errors"
)

// Inline runs one call of the handler at a time, in order of arrival. It is only for handlers that
// never block. They no longer run on the goroutine that receives packets.
//
// Deprecated: Omit it, or use Concurrency(1) if the order matters.
func Inline() HandleOption {
	return func(o *handleOptions) { o.concurrency, o.queue, o.inOrder = 1, 1<<24, true }
}

// Events is the former form of the callbacks in [Setup].
//
// Deprecated: Use Setup.OnOpen and Setup.OnDialError.
type Events interface {
	// Opened is Setup.OnOpen.
	Opened(c Conn, r Remote) Line
	// Failed is Setup.OnDialError.
	Failed(peer string, cause error)
}

// Line is the former form of [Receiver].
//
// Deprecated: Use Receiver.
type Line interface {
	// Received is Receiver.Receive.
	Received(head, body []byte)
	// Closed is Receiver.Closed.
	Closed(cause error)
}

// SoonSender is an optimization that a [Conn] could offer.
//
// Deprecated: The messenger calls only Conn.Send.
type SoonSender interface {
	SendSoon(packets ...Packet) error
}

// PromptSender is an optimization that a [Conn] could offer.
//
// Deprecated: The messenger calls only Conn.Send.
type PromptSender interface {
	SendNow(packets ...Packet) error
}

// Attender is an optimization that a [Conn] could offer.
//
// Deprecated: The messenger does not call Attend; the engine receives on its own goroutines.
type Attender interface {
	Attend(ctx context.Context, done func() bool)
}

// resolveDeprecated moves the deprecated fields of c to those that replace them.
func (c *Config) resolveDeprecated() error {
	switch {
	case c.Absent == nil:
	case c.Disabled == nil:
		c.Disabled = c.Absent
	case !errors.Is(c.Disabled, c.Absent):
		return errors.New("the fields Absent and Disabled differ: set only Disabled")
	}
	return nil
}

// messengerEvents is the Setup.Events of a messenger.
type messengerEvents struct{ m *Messenger }

// Opened implements Events.
func (e messengerEvents) Opened(c Conn, r Remote) Line {
	r.Dialed = r.Dialed || r.Ours
	return receiverLine{e.m.open(c, r)}
}

// Failed implements Events.
func (e messengerEvents) Failed(peer string, cause error) { e.m.dialFailed(peer, cause) }

// RepeatsCallbacks lets package transport/internal/events see that Setup.Events was not replaced.
func (messengerEvents) RepeatsCallbacks() {}

type receiverLine struct{ Receiver }

// Received implements Line.
func (l receiverLine) Received(head, body []byte) { l.Receive(head, body) }
