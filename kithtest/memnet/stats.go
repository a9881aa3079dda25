package memnet

// Stats counts the traffic of a network since it was created. When nothing is in flight,
// PacketsSent + PacketsDuplicated equals PacketsDelivered plus all dropped packets.
type Stats struct {
	PacketsSent uint64
	// PacketBytesSent and PacketBytesDelivered are the total sizes of those packets.
	PacketBytesSent      uint64
	PacketsDelivered     uint64 // to the queue of a socket
	PacketBytesDelivered uint64
	PacketsDuplicated    uint64

	DroppedByLoss uint64 // see Conditions.Loss
	// DroppedByCut counts packets on a path that was cut, for a blocked port, or above the limit of
	// their size.
	DroppedByCut   uint64
	DroppedByPause uint64 // the sender was paused
	// DroppedByFullQueue counts packets for a socket whose queue was full.
	DroppedByFullQueue uint64
	DroppedUnheard     uint64 // the host or the socket does not exist, or the host is off

	// StreamBytesSent and StreamBytesDelivered count the bytes of connections.
	StreamBytesSent      uint64
	StreamBytesDelivered uint64
	Retransmissions      uint64 // of stream segments

	// Dials that are neither established nor refused have failed otherwise, or still wait.
	Dials uint64
	// DialsEstablished and DialsRefused count the dials with these results.
	DialsEstablished uint64
	DialsRefused     uint64
}

// Stats returns the current counts.
func (n *Network) Stats() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stats
}

// StreamWrites returns the number of writes to connections since the network was created. A write
// that has to wait for room counts several times.
func (n *Network) StreamWrites() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writes
}
