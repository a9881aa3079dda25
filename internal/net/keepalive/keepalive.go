// Package keepalive detects TCP connections that die silently, as when a firewall forgets them.
package keepalive

import (
	"net"
	"time"
)

// Timeout is how long the other machine may acknowledge nothing before the connection fails.
const Timeout = 10 * time.Second

// Set makes reads and writes of conn fail after [Timeout] without an acknowledgment. The kernel of
// a slow or paused process still sends those. Set does nothing unless conn is a TCP connection, and
// ignores options that the system lacks: failures are then detected later.
func Set(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}

	const probes = 5
	tcp.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable:   true,
		Idle:     Timeout - probes*time.Second,
		Interval: time.Second,
		Count:    probes,
	})
	limitRetransmission(tcp)
}
