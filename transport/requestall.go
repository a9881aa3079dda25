package transport

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
)

// errEnough is the cause with which RequestAll cancels requests that are no longer needed.
var errEnough = errors.New("kith: enough peers have replied")

// RequestAll sends a request to all listed peers and this node, or to the nodes given with To. It
// yields one element for each node, in the order of arrival: a reply, or an error as Request returns
// it. Message.Peer is set in both cases. Peers without a connection yield ErrUnreachable at once, as
// with FailFast. With First(n) the sequence ends after the n-th reply. When the sequence ends, or
// you leave the loop, the remaining requests are canceled; their handlers may have run. Each loop
// over the sequence sends new requests.
func (m *Messenger) RequestAll(ctx context.Context, subject string, body []byte, opts ...CallOption) iter.Seq2[Message, error] {
	o := applyOptions(opts)
	body, o.header, o.to = bytes.Clone(body), maps.Clone(o.header), slices.Clone(o.to) // the loop reads them later

	type result struct {
		reply Message
		err   error
	}
	return func(yield func(Message, error) bool) {
		names := o.to
		if names == nil {
			m.refresh("")
			names = []string{m.self.Name}
			for _, p := range m.Peers() {
				names = append(names, p.name)
			}
		}
		ctx, cancel := context.WithCancelCause(ctx)
		results := make(chan result, len(names))
		running := len(names)
		defer func() {
			cancel(errEnough)
			for ; running > 0; running-- {
				<-results
			}
		}()
		for _, name := range names {
			go func() {
				reply, err := m.request(ctx, name, Message{Subject: subject, Header: o.header, Body: body}, sendOptions{failFast: true})
				reply.Peer = name
				results <- result{reply, requestError(name, subject, err)}
			}()
		}
		for replies := 0; running > 0; {
			r := <-results
			running--
			if r.err == nil {
				replies++
			}
			if !yield(r.reply, r.err) || r.err == nil && replies == o.first {
				return
			}
		}
	}
}
