package transport

// subSocket holds the subscriptions of a ZeroMQ SUB socket. This node subscribes on the socket's
// behalf, so the socket gets the publications of the whole cluster. It is guarded by
// subscriptions.mu.
type subSocket struct {
	// entry represents the socket in the index. All prefixes share it, so a publication that matches
	// several prefixes is sent once. The entry is closed from the start, because it queues nothing:
	// publications go straight to the connection, and LagErrors are dropped.
	entry    *Subscription
	prefixes map[string]struct{}
}

// addSocket subscribes a SUB socket to a prefix. All sockets together get half of Limits.Prefixes,
// because the peers apply one limit to the sockets' prefixes and the program's prefixes.
func (t *subscriptions) addSocket(c *peerConn, prefix string) error {
	if err := checkSubject(prefix, true); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	s := &c.socket
	if c.isClosed() { // socketClosed runs only after c is marked as closed
		return ErrUnreachable
	}
	if _, known := s.prefixes[prefix]; known {
		return nil
	}
	if t.sockets[prefix] == 0 && len(t.sockets) >= t.m.config.Limits.Prefixes/2 {
		return errPrefixLimit
	}
	if s.entry == nil {
		s.entry, s.prefixes = &Subscription{m: t.m, socket: c, closed: true}, map[string]struct{}{}
	}

	s.prefixes[prefix] = struct{}{}
	t.sockets[prefix]++
	if t.index.add(prefix, s.entry) {
		t.announceLocked(prefix)
	}
	return nil
}

// removeSocket ends one subscription of a SUB socket.
func (t *subscriptions) removeSocket(c *peerConn, prefix string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeSocketLocked(c, prefix)
}

// socketClosed ends all subscriptions of a SUB socket.
func (t *subscriptions) socketClosed(c *peerConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for prefix := range c.socket.prefixes {
		t.removeSocketLocked(c, prefix)
	}
}

func (t *subscriptions) removeSocketLocked(c *peerConn, prefix string) {
	if _, known := c.socket.prefixes[prefix]; !known {
		return
	}

	delete(c.socket.prefixes, prefix)
	if t.sockets[prefix]--; t.sockets[prefix] == 0 {
		delete(t.sockets, prefix)
	}
	if t.index.remove(prefix, c.socket.entry) {
		t.announceLocked(prefix)
	}
}
