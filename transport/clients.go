package transport

// Clients is a list of ZeroMQ clients that can change while the node runs. Its methods must be safe
// for concurrent use, and must not block.
type Clients interface {
	// NameOf returns the name of the client that has a public CURVE key of 32 bytes, or "". When it
	// no longer returns that name, the engine ends the client's connections within a heartbeat.
	NameOf(key []byte) string
	// IsLoaded reports whether the list has been up to date since the node started. Until then, the
	// engine does not tell an unknown client that it is rejected, because libzmq would never connect
	// again.
	IsLoaded() bool
}

// ClientConnections returns the number of connections of each ZeroMQ client that has a name; see
// Message.Client. The libzmq engine cannot see connections: it counts one from its first message
// until some time after its end.
func (m *Messenger) ClientConnections() map[string]int {
	counts := map[string]int{}
	for _, c := range m.clientConns() {
		if c.remote.Client != "" {
			counts[c.remote.Client]++
		}
	}
	return counts
}
