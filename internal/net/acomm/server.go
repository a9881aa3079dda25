package acomm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/base/sockerr"
)

// maxMessages is how many messages a Server processes at the same time. Further clients wait.
const maxMessages = 1024

// Check returns an error if no process listens at the socket path, or if this process may not
// connect to it. The other process does not notice the test.
func Check(path string) error {
	conn, err := net.Dial("unixgram", path) // the wrong type: a stream socket refuses it with another error
	if err == nil {
		conn.Close()
	}
	if sockerr.Refused(err) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Stale reports whether path is the socket of a process that has ended without removing it.
func Stale(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().Type() == fs.ModeSocket && sockerr.Refused(Check(path))
}

// Audience says who may connect to a socket.
type Audience int

const (
	// ByUmask means those to whom the umask leaves the right to write.
	ByUmask Audience = iota
	// OwnUser means this process's user and root.
	OwnUser
)

// Listen is [Audience.Listen] for ByUmask.
func Listen(path string) (*net.UnixListener, error) { return ByUmask.Listen(path) }

// Listen listens at a unix socket. It creates the directory if necessary, and replaces a stale socket. Closing the
// listener removes the socket.
func (a Audience) Listen(path string) (*net.UnixListener, error) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	lock, err := safefile.LockDir(ctx, filepath.Dir(path)) // so that two processes do not replace the same socket
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if Stale(path) {
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}

	var config net.ListenConfig
	if a == OwnUser {
		config.Control = restrictBeforeBind
	}
	ln, err := config.Listen(ctx, "unix", path)
	if errors.Is(err, syscall.EINVAL) {
		err = fmt.Errorf("%w (the path has %d bytes; most systems allow about 100)", err, len(path))
	}
	if err != nil {
		return nil, err
	}

	if a == OwnUser {
		if err := restrictAfterBind(path); err != nil {
			ln.Close()
			return nil, err
		}
	}
	return ln.(*net.UnixListener), nil
}

// Accept decides about a message. The response acknowledges it. Then run is called, unless it is nil.
type Accept func(payload []byte) (ack Response, run func())

// Server receives messages at a unix socket.
type Server struct {
	accept   Accept
	listener *net.UnixListener
	open     context.Context // ends with Close
	shut     context.CancelFunc
	running  sync.WaitGroup
}

// Serve listens at path, see [Audience.Listen], and calls accept for each message, concurrently.
func (a Audience) Serve(path string, accept Accept) (*Server, error) {
	ln, err := a.Listen(path)
	if err != nil {
		return nil, err
	}
	s := &Server{accept: accept, listener: ln}
	s.open, s.shut = context.WithCancel(context.Background())
	s.running.Go(s.serve)
	return s, nil
}

// Close removes the socket and waits until the messages that were received are processed.
func (s *Server) Close() {
	s.listener.Close()
	s.shut()
	s.running.Wait()
}

func (s *Server) serve() {
	slots := make(chan struct{}, maxMessages)
	for {
		slots <- struct{}{}
		conn, err := s.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // too many open files
			<-slots
			time.Sleep(10 * time.Millisecond)
			continue
		}
		s.running.Go(func() {
			defer func() { <-slots }()
			if run := s.answer(conn); run != nil {
				run()
			}
		})
	}
}

// answer receives a message from conn and acknowledges it.
func (s *Server) answer(conn net.Conn) (run func()) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(Timeout))
	stop := context.AfterFunc(s.open, func() { _ = conn.SetReadDeadline(time.Now()) })
	defer stop()
	var ack Response
	payload, err := ReadFrame(conn)
	if err != nil {
		ack.Error = err.Error()
	} else {
		ack, run = s.accept(payload)
	}
	_ = conn.SetWriteDeadline(time.Now().Add(Timeout)) // accept can take long
	if data, err := json.Marshal(ack); err == nil {
		_ = WriteFrame(conn, data) // a client that has gone cannot revoke its request
	}
	return run
}
