package transport

import "net"

var _ net.Conn = (*Stream)(nil)

// LocalAddr returns the name of this node, in the network "kith".
func (s *Stream) LocalAddr() net.Addr { return streamAddr(s.conn.m.self.Name) }

// RemoteAddr returns [Stream.Peer], in the network "kith".
func (s *Stream) RemoteAddr() net.Addr { return streamAddr(s.Peer()) }

type streamAddr string

func (streamAddr) Network() string  { return "kith" }
func (a streamAddr) String() string { return string(a) }
