//go:build !linux || race

package link

import "net"

// newSocket returns c unchanged.
func newSocket(c net.Conn) net.Conn { return c }
