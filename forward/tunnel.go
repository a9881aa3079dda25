package forward

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/serving"
	"github.com/kith-go/kith/transport"
)

// idleBuffer is the size of the buffer with which each direction of a tunnel waits.
const idleBuffer = 1 << 10

// How long each write to the client may take once the stream has ended.
const (
	closedLinger  = 30 * time.Second // the handler has written all that it meant to
	droppedLinger = time.Second
)

var errDropped = errors.New("the handler has dropped the connection")

// clientConn is the handler's end of a tunnel.
type clientConn struct {
	net.Conn
	stream     *transport.Stream // the same connection, as a stream
	client     string            // the client's address
	unfinished atomic.Bool       // the last write has failed, or is in progress
}

func (c *clientConn) RemoteAddr() net.Addr {
	if addr, err := netip.ParseAddrPort(c.client); err == nil {
		return net.TCPAddrFromAddrPort(addr)
	}
	return c.Conn.RemoteAddr()
}

func (c *clientConn) Write(p []byte) (int, error) {
	c.unfinished.Store(true)
	n, err := c.Conn.Write(p)
	c.unfinished.Store(err != nil)
	return n, err
}

func (c *clientConn) Close() error {
	if c.unfinished.Load() {
		_ = c.stream.CloseWithError(errDropped)
	}
	return c.Conn.Close()
}

// lingeringWriter is the entry's end of a tunnel. It gives up on a client that does not read the rest of
// a stream that has ended.
type lingeringWriter struct {
	conn  net.Conn
	ended context.Context
}

func (w lingeringWriter) Write(p []byte) (int, error) {
	if w.ended.Err() != nil {
		w.limit()
	}
	return w.conn.Write(p)
}

func (w lingeringWriter) limit() {
	linger := droppedLinger
	if context.Cause(w.ended) == io.EOF {
		linger = closedLinger
	}
	_ = w.conn.SetWriteDeadline(time.Now().Add(linger))
}

// tunnel joins the client's connection and the stream, until the stream ends.
func (x *relay) tunnel() error {
	x.keepOpen()
	if x.upload != nil {
		x.upload.stop() // the other node has read all of it
		x.upload = nil
	}

	conn, buffers, err := http.NewResponseController(x.w).Hijack()
	if err != nil {
		return err
	}
	drains := x.front.isEndless == nil
	if drains {
		x.endless = true
		defer x.drainAtStop(conn)()
	}
	if x.endless {
		defer serving.Exempt(x.r.Context())()
	}

	var up sync.WaitGroup
	up.Go(func() {
		early := io.LimitReader(buffers, int64(buffers.Reader.Buffered()))
		err := x.node.buffers.copy(x.stream, io.MultiReader(early, conn))
		if err == nil || drains && x.node.host.IsStopping() && errors.Is(err, os.ErrDeadlineExceeded) {
			_ = x.stream.CloseWrite()
		} else {
			x.reset() // what has arrived can still be read
		}
	})

	down := lingeringWriter{conn, x.ended}
	defer context.AfterFunc(x.ended, down.limit)()
	_ = x.node.buffers.copy(down, x.stream)
	_ = conn.Close()
	x.reset()
	up.Wait()
	return nil
}

// drainAtStop ends the reads from a client when this node begins to leave, so that the handler sees the
// end of its input. Node.Leave then waits up to the DrainTimeout for the handler's last writes. Call the
// returned function when the tunnel has ended.
func (x *relay) drainAtStop(conn net.Conn) (end func() bool) {
	return x.node.host.AtStop(func() {
		_ = conn.SetReadDeadline(longAgo)
		time.AfterFunc(x.node.DrainTimeout(), x.endHop)
	})
}

// copy is like io.Copy, but holds a large buffer only while the reads are large.
func (p *bufferPool) copy(to io.Writer, from io.Reader) error {
	step := func(buffer []byte) (large bool, _ error) {
		n, err := from.Read(buffer)
		if n > 0 {
			if _, err := to.Write(buffer[:n]); err != nil {
				return false, err
			}
		}
		return n == len(buffer), err
	}

	for small := make([]byte, idleBuffer); ; {
		large, err := step(small)
		for large && err == nil {
			e := p.get()
			large, err = step(e.data[:bufferSize])
			p.put(e)
		}

		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}
