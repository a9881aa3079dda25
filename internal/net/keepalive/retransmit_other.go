//go:build !linux

package keepalive

import "net"

func limitRetransmission(*net.TCPConn) {}
