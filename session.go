package kith

import (
	"context"

	"github.com/kith-go/kith/internal/outcome"
)

// Session returns the context of this node's session, which owns its ephemeral keys, locks and
// positions in groups. If the node has no session, Session opens one, and blocks until a majority
// has agreed or ctx ends. ctx bounds only the call.
//
// The returned context ends when the session may have ended, also on a node that is cut off. The
// cluster then deletes the session's ephemeral keys. The cause is [ErrSessionEnded], or the reason
// why the node has stopped taking part, such as [ErrClosed].
//
// To miss no loss, call Session first, then write the keys, and start over when the context ends.
// A call after the write could return a later session, which does not have the keys. Give each node
// its own keys: a write takes a key over from the session of another node.
//
// Errors: those of [Node.Ready], [ErrOverloaded], and [ErrSessionEnded] if the new session has
// ended already. Once [Node.Leave] has ended the session, the error is [ErrClosed].
func (n *Node) Session(ctx context.Context) (context.Context, error) {
	session, err := n.queues.Session(ctx)
	if err != nil {
		return nil, outcome.With("open session", "", err, NotDone)
	}
	return session.Context, nil
}
