package httpapi

import (
	"cmp"
	"net"
	"slices"
	"sync"
)

const unprotectedWarning = "the node has a cluster key, and its HTTP API requires no token: every user of this machine can read and change everything; " +
	"serve it with httpapi.Start, or set Options.Token"

// unprotected is a node's warning about a handler without a token, which bypasses the protection of
// the cluster key. The methods of a nil *unprotected do nothing.
type unprotected struct {
	node Node

	mu      sync.Mutex // guards the fields below
	served  bool       // the handler was passed to Serve, so it is not in a server of the program
	servers int        // running calls of Serve with a listener that is not from ListenSocket
	remove  func()     // removes the warning from the node; nil while the node has no warning
}

// warnIfUnprotected logs the warning and adds it to the node, if it applies. Otherwise it returns nil.
func warnIfUnprotected(node Node, opts Options) *unprotected {
	if opts.Token != "" || opts.ReadToken != "" || !node.Status().Encrypted {
		return nil
	}

	cmp.Or(opts.Logger, node.Logger()).Warn(unprotectedWarning)
	u := &unprotected{node: node}
	u.count(false, 0)
	return u
}

// serve notes that the handler is served on these listeners, until end is called.
func (u *unprotected) serve(listeners []net.Listener) (end func()) {
	if u == nil {
		return func() {}
	}

	exposed := 0
	if slices.ContainsFunc(listeners, func(ln net.Listener) bool { return !isSocket(ln) }) {
		exposed = 1
	}
	u.count(true, exposed)
	return func() { u.count(true, -exposed) }
}

// count changes the number of servers, and adds or removes the warning.
func (u *unprotected) count(served bool, servers int) {
	u.mu.Lock()
	defer u.mu.Unlock()

	u.served, u.servers = served, u.servers+servers
	switch applies := !u.served || u.servers > 0; {
	case applies && u.remove == nil:
		u.remove = u.node.AddWarnings(func() []string { return []string{unprotectedWarning} })
	case !applies && u.remove != nil:
		u.remove()
		u.remove = nil
	}
}

func isSocket(ln net.Listener) bool {
	_, ok := ln.(*socket)
	return ok
}
