package serving

import (
	"context"
	"net"
	"net/http"
	"reflect"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// handshakeTime is how long a shutdown waits for an unused connection. One that begins HTTP/2 in that
// time is still served.
const handshakeTime = 250 * time.Millisecond

// DropUnused returns a replacement for s.Shutdown that closes the connections that send no request.
// Browsers and pools open those in advance, and package http would wait five seconds for them. Call
// DropUnused before s serves, and after you have set s.ConnState.
func DropUnused(s *http.Server) (shutdown func(context.Context) error) {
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

	return func(ctx context.Context) error {
		var dropping sync.WaitGroup
		defer dropping.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		dropping.Go(func() {
			if wakeup.Sleep(ctx, handshakeTime) {
				for conn := range unused.Range {
					conn.(net.Conn).Close()
				}
			}
		})
		return s.Shutdown(ctx)
	}
}
