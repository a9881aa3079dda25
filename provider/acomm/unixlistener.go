package acomm

import (
	"errors"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/acomm"
)

// UnixListener accepts connections at a unix socket. It must be created with NewUnixListener.
type UnixListener struct {
	path     string
	limit    int
	listener *net.UnixListener
	conns    chan net.Conn  // closed when no more are accepted
	open     sync.WaitGroup // counts each connection until DoneConn, and the accepting goroutine
}

// NewUnixListener returns a listener for the socket at socketPath that accepts acceptLimit
// connections, or any number if acceptLimit is not positive.
func NewUnixListener(socketPath string, acceptLimit int) *UnixListener {
	return &UnixListener{path: socketPath, limit: acceptLimit, conns: make(chan net.Conn)}
}

// Start begins to listen. It replaces the socket of a process that was killed. A second call fails.
func (ul *UnixListener) Start() error {
	if ul.listener != nil {
		return errors.New("acomm: the listener was started before")
	}

	ln, err := acomm.Listen(ul.path)
	if err != nil {
		return err
	}
	ul.listener = ln
	ul.open.Go(func() {
		defer close(ul.conns)
		defer ln.Close()
		for n := 0; ul.limit <= 0 || n < ul.limit; n++ {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			ul.open.Add(1)
			ul.conns <- conn
		}
	})
	return nil
}

// NextConn blocks until there is a new connection and returns it. It returns nil after Stop or the last connection.
// Pass the connection to DoneConn after use.
func (ul *UnixListener) NextConn() net.Conn { return <-ul.conns }

// DoneConn closes a connection that NextConn has returned. It ignores nil.
func (ul *UnixListener) DoneConn(conn net.Conn) {
	if conn == nil {
		return
	}
	conn.Close()
	ul.open.Done()
}

// Stop removes the socket and blocks until all connections have been passed to DoneConn, at most for
// timeout if that is positive. Meanwhile, NextConn must be called until it returns nil. Before
// Start, Stop does nothing.
func (ul *UnixListener) Stop(timeout time.Duration) {
	if ul.listener == nil {
		return
	}

	ul.listener.Close()
	done := make(chan struct{})
	go func() {
		ul.open.Wait()
		close(done)
	}()
	var expired <-chan time.Time
	if timeout > 0 {
		expired = time.After(timeout)
	}
	select {
	case <-done:
	case <-expired:
	}
}

// Addr returns the path of the socket.
func (ul *UnixListener) Addr() string { return ul.path }

// URL returns the URL of the socket.
func (ul *UnixListener) URL() *url.URL { return acomm.UnixURL(ul.path) }
