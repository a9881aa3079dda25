package forward

import (
	"io"
	"net/http"
	"sync"
)

// idleBuffer is the size of the buffer with which each direction of a tunnel waits.
const idleBuffer = 1 << 10

func canHijack(w http.ResponseWriter) bool {
	for {
		switch inner := w.(type) {
		case http.Hijacker:
			return true
		case interface{ Unwrap() http.ResponseWriter }:
			w = inner.Unwrap()
		default:
			return false
		}
	}
}

// tunnel joins the client's connection and the stream, until the stream ends.
func (x *relay) tunnel() error {
	if x.upload != nil {
		x.upload.stop() // the other node has read all of it
		x.upload = nil
	}

	x.keepOpen()
	conn, buffers, err := http.NewResponseController(x.w).Hijack()
	if err != nil {
		return err
	}
	x.endHop() // Leave does not wait for it

	var up sync.WaitGroup
	up.Go(func() {
		early := io.LimitReader(buffers, int64(buffers.Reader.Buffered()))
		if x.node.buffers.copy(x.stream, io.MultiReader(early, conn)) == nil {
			_ = x.stream.CloseWrite()
		} else {
			x.reset() // what has arrived can still be read
		}
	})

	_ = x.node.buffers.copy(conn, x.stream)
	_ = conn.Close()
	x.reset()
	up.Wait()
	return nil
}

// copy is io.Copy that has a large buffer only while the reads are large.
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
