package serving

import (
	"net"
	"net/http"
	"reflect"
	"sync"
)

// DropUnused makes s.Shutdown close the connections that have not sent a request. Browsers and pools
// open those in advance. Package http waits five seconds for each, although it no longer serves
// HTTP/1 requests by then. Call DropUnused before s serves, and after you have set s.ConnState.
func DropUnused(s *http.Server) {
	var unused sync.Map // the keys are connections
	own := s.ConnState
	s.ConnState = func(conn net.Conn, state http.ConnState) {
		switch {
		case !reflect.ValueOf(conn).Comparable(): // a program's listener can return any type
		case state == http.StateNew:
			unused.Store(conn, nil)
		default:
			unused.Delete(conn)
		}
		if own != nil {
			own(conn, state)
		}
	}

	s.RegisterOnShutdown(func() {
		for conn := range unused.Range {
			conn.(net.Conn).Close()
		}
	})
}
