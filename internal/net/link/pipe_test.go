package link_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memnet"
)

const clusterID = "00112233445566778899aabbccddeeff"

var route = link.Route{Tag: link.TagOf(clusterID), From: 1, To: 2}

// events records the calls of OnUp and OnDown in order.
type events struct {
	mu    sync.Mutex
	all   []error // nil for up
	at    []time.Time
	added chan struct{}
}

func newEvents() *events { return &events{added: make(chan struct{}, 1)} }

func (e *events) record(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.all, e.at = append(e.all, err), append(e.at, time.Now())
	select {
	case e.added <- struct{}{}:
	default:
	}
}

func (e *events) up(string, link.Identity) { e.record(nil) }

// config returns the configuration of a pipe that reports to e.
func (e *events) config(dial func(context.Context) (net.Conn, error)) link.PipeConfig {
	cfg := link.PipeConfig{Route: route, OnUp: e.up,
		OnDown: e.record,
		Dial: func(ctx context.Context, _ string) (net.Conn, link.Identity, error) {
			conn, err := dial(ctx)
			return conn, link.Identity{}, err
		}}
	return cfg
}

// wait waits for the n-th event.
func (e *events) wait(n int) (at time.Time, err error) {
	for {
		e.mu.Lock()
		if len(e.all) >= n {
			defer e.mu.Unlock()
			return e.at[n-1], e.all[n-1]
		}
		e.mu.Unlock()
		<-e.added
	}
}

// waitUp waits for the first connection among the events from the n-th on, and returns
// which one it is.
func (e *events) waitUp(n int) int {
	for _, err := e.wait(n); err != nil; _, err = e.wait(n) {
		n++
	}
	return n
}

func (e *events) count() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.all)
}

// numbered returns a body that begins with i and is filled with its lowest byte.
func numbered(i, size int) []byte {
	b := bytes.Repeat([]byte{byte(i)}, max(size, 8))
	binary.BigEndian.PutUint64(b, uint64(i))
	return b
}

func number(t *testing.T, body []byte) int {
	t.Helper()
	i := int(binary.BigEndian.Uint64(body))
	if !bytes.Equal(body, numbered(i, len(body))) {
		t.Errorf("frame %d of %d bytes is damaged", i, len(body))
	}
	return i
}

// TestPipe: frames of all sizes arrive in order over the system's network, with and without TLS, also
// after the peer has restarted.
func TestPipe(t *testing.T) {
	long.Test(t)
	for mode, key := range map[string]clusterkey.Key{"plain": {}, "key": clusterkey.New()} {
		t.Run(mode, func(t *testing.T) {
			type frame struct {
				kind link.Kind
				n    int
				size int
			}
			got := make(chan frame, 1024)
			serve := func(c net.Conn, h link.Hello) {
				defer c.Close()
				r := link.NewFrameReader(c, h.Route())
				for {
					kind, body, err := r.Read()
					if err != nil {
						return
					}
					got <- frame{kind, number(t, body), len(body)}
				}
			}
			start := func(name, bind string, id uint64) *link.Link {
				l, err := link.Listen(t.Context(), link.Config{
					Network: link.System{}, Bind: bind, Cluster: "test", Name: name, Key: key, OnStream: serve,
				})
				if err != nil {
					t.Fatal(err)
				}
				l.Bind(clusterID, id)
				t.Cleanup(func() { l.Close() })
				return l
			}
			alpha, bravo := start("alpha", "127.0.0.1:0", 1), start("bravo", "127.0.0.1:0", 2)
			at := bravo.Addr().String()
			e := newEvents()
			p := link.NewPipe(e.config(func(ctx context.Context) (net.Conn, error) {
				conn, _, err := alpha.Dial(ctx, link.Call{Name: "bravo", Addr: at, Purpose: link.Raft, RaftID: 2})
				return conn, err
			}))
			defer p.Close()
			sizes := []int{8, 100, 16 << 10, 64<<10 - 20, 64 << 10, 100 << 10, 3 << 20, 8}
			exchange := func() {
				t.Helper()
				for i := range 200 {
					body := numbered(i, sizes[i%len(sizes)])
					if !p.Send(link.Kind(i%4), body) {
						t.Fatal("Send returned false")
					}
					if i%16 == 15 { // stay within the limit
						for p.Queued() > 32<<20 {
							time.Sleep(time.Millisecond)
						}
					}
				}
				for i := range 200 {
					if f := <-got; f != (frame{link.Kind(i % 4), i, sizes[i%len(sizes)]}) {
						t.Fatalf("frame %d arrived as %+v", i, f)
					}
				}
			}
			if _, err := e.wait(1); err != nil {
				t.Fatal(err)
			}
			exchange()
			bravo.Close()
			if _, err := e.wait(2); err == nil || !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("after the peer closed the connection: %v", err)
			}
			if _, err := e.wait(3); !link.Refused(err) {
				t.Errorf("a closed port: %v", err)
			}
			if p.Send(link.KindRaft, []byte("x")) || p.Up() {
				t.Error("a frame was accepted without a connection")
			}
			start("bravo", at, 2)
			for n := 4; ; n++ {
				p.Nudge()
				if _, err := e.wait(n); err == nil {
					break
				}
			}
			exchange()
		})
	}
}

// piped runs f in virtual time, with a pipe from alpha to bravo's port 9, where
// nothing listens yet.
func piped(t *testing.T, edit func(*link.PipeConfig), f func(n *memnet.Network, p *link.Pipe, e *events)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		defer n.Close()
		e := newEvents()
		cfg := e.config(func(ctx context.Context) (net.Conn, error) { return n.Host(alphaAddr).Dial(ctx, "10.0.0.2:9") })
		if edit != nil {
			edit(&cfg)
		}
		p := link.NewPipe(cfg)
		defer p.Close()
		f(n, p, e)
	})
}

func listenAt(t *testing.T, n *memnet.Network) net.Listener {
	t.Helper()
	l, err := n.Host(bravoAddr).Listen(t.Context(), ":9")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func accept(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestPipeBacksOff: an unreachable peer is dialled often at first, then once a second. A nudge dials
// at once and restarts the backoff.
func TestPipeBacksOff(t *testing.T) {
	piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
		time.Sleep(time.Second)
		early := e.count()
		if early < 5 || early > 12 {
			t.Errorf("%d dials in the first second", early)
		}
		time.Sleep(time.Minute)
		if late := e.count() - early; late < 50 || late > 90 {
			t.Errorf("%d dials in a minute", late)
		}
		l := listenAt(t, n)
		start := time.Now()
		before := e.count()
		p.Nudge()
		if at, err := e.wait(before + 1); err != nil || !at.Equal(start) {
			t.Errorf("%v, %v after a nudge", err, at.Sub(start))
		}
		if !p.Up() {
			t.Error("not up")
		}
		// A lost connection is dialled again at once, one that fails repeatedly with backoff.
		accept(t, l).Close()
		lost, err := e.wait(before + 2)
		if err == nil {
			t.Fatal("the lost connection was not reported")
		}
		if at, err := e.wait(before + 3); err != nil || at.Sub(lost) > 60*time.Millisecond {
			t.Errorf("%v after %v", err, at.Sub(lost))
		}
		before = e.count()
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				c.Close()
			}
		}()
		time.Sleep(time.Minute)
		if flaps := e.count() - before; flaps > 200 {
			t.Errorf("%d ups and downs in a minute", flaps)
		}
		l.Close()
	})
}

// TestPipeDetectsCrash: a crash of the peer is detected although nothing is sent.
func TestPipeDetectsCrash(t *testing.T) {
	piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
		n.SetDefault(memnet.Conditions{Delay: 3 * time.Millisecond})
		l := listenAt(t, n)
		p.Nudge()
		up := e.waitUp(1)
		accept(t, l)
		time.Sleep(time.Hour)
		if e.count() != up {
			t.Fatal("the connection did not last")
		}
		crashed := time.Now()
		n.Host(bravoAddr).Kill()
		if at, err := e.wait(up + 1); !errors.Is(err, syscall.ECONNRESET) || at.Sub(crashed) > 10*time.Millisecond {
			t.Errorf("%v, %v after the crash", err, at.Sub(crashed))
		}
		if at, err := e.wait(up + 2); !link.Refused(err) || at.Sub(crashed) > 10*time.Millisecond {
			t.Errorf("%v, %v after the crash; want a refusal", err, at.Sub(crashed))
		}
	})
}

// TestPipeIsBounded: when a peer reads nothing, the queue stays within its limit, and after a timeout
// the connection is closed and the queue dropped.
func TestPipeIsBounded(t *testing.T) {
	const limit = 8 << 20
	piped(t, func(c *link.PipeConfig) { c.MaxQueue = limit }, func(n *memnet.Network, p *link.Pipe, e *events) {
		l := listenAt(t, n)
		p.Nudge()
		up := e.waitUp(1)
		c := accept(t, l)
		defer c.Close()
		if p.Send(link.KindRaft, make([]byte, link.MaxBody+1)) {
			t.Error("a body over MaxBody was accepted")
		}
		start := time.Now()
		accepted := 0
		body := make([]byte, 1<<20)
		for range 100 {
			if p.Send(link.KindRaft, body) {
				accepted++
			}
			synctest.Wait()
			if q := p.Queued(); q > limit {
				t.Fatalf("%d bytes are queued", q)
			}
		}
		if accepted < 7 || accepted > 8 {
			t.Errorf("%d frames of 1 MiB were accepted", accepted)
		}
		at, err := e.wait(up + 1)
		if took := at.Sub(start); !errors.Is(err, os.ErrDeadlineExceeded) || took < 10*time.Second || took > 11*time.Second {
			t.Errorf("closed after %v: %v", took, err)
		}
		if q := p.Queued(); q != 0 {
			t.Errorf("%d bytes are queued without a connection", q)
		}
		// The next connection begins with an empty queue, which accepts one frame over the limit.
		e.waitUp(up + 2)
		c = accept(t, l)
		defer c.Close()
		big := numbered(1, limit+limit)
		if !p.Send(link.KindRaft, big) {
			t.Fatal("a single large frame was not accepted")
		}
		if p.Send(link.KindRaft, []byte("x")) {
			t.Error("a second frame beside it was accepted")
		}
		r := link.NewFrameReader(c, route)
		if _, body, err := r.Read(); err != nil || !bytes.Equal(body, big) {
			t.Errorf("%d bytes, %v", len(body), err)
		}
		l.Close()
	})
}

// TestSlowPeerStaysConnected: a connection is kept while its peer reads slowly.
func TestSlowPeerStaysConnected(t *testing.T) {
	piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
		l := listenAt(t, n)
		defer l.Close()
		p.Nudge()
		up := e.waitUp(1)
		c := accept(t, l)
		defer c.Close()
		const size = 4 << 20
		p.Send(link.KindRaft, numbered(7, size))
		start, got := time.Now(), 0
		buf := make([]byte, 32<<10)
		for got < size {
			m, err := io.ReadFull(c, buf[:min(len(buf), size-got)])
			if err != nil {
				t.Fatal(err)
			}
			got += m
			time.Sleep(time.Second)
		}
		if took := time.Since(start); took < 100*time.Second || e.count() != up {
			t.Errorf("took %v, %d events", took, e.count()-up)
		}
	})
}

// TestPipeEnds: Close returns at once, in every state of the pipe.
func TestPipeEnds(t *testing.T) {
	closes := func(p *link.Pipe) {
		t.Helper()
		start := time.Now()
		p.Close()
		if took := time.Since(start); took != 0 {
			t.Errorf("Close took %v", took)
		}
		if p.Up() || p.Send(link.KindRaft, nil) {
			t.Error("the pipe works after Close")
		}
		p.Close()
	}
	t.Run("dialling", func(t *testing.T) {
		piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
			n.Cut(alphaAddr, bravoAddr)
			l := listenAt(t, n)
			defer l.Close()
			time.Sleep(time.Minute)
			closes(p)
		})
	})
	t.Run("waiting", func(t *testing.T) {
		piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
			time.Sleep(time.Minute)
			closes(p)
			count := e.count()
			time.Sleep(time.Minute)
			if e.count() != count {
				t.Error("OnUp or OnDown was called after Close")
			}
		})
	})
	for _, stuck := range []bool{false, true} {
		t.Run(map[bool]string{false: "idle", true: "writing"}[stuck], func(t *testing.T) {
			piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
				l := listenAt(t, n)
				defer l.Close()
				time.Sleep(2 * time.Second)
				c := accept(t, l)
				defer c.Close()
				if !p.Up() {
					t.Fatal("not up")
				}
				if stuck {
					p.Send(link.KindRaft, make([]byte, 1<<20))
				}
				synctest.Wait()
				closes(p)
				if _, err := io.Copy(io.Discard, c); err != nil && !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("the other side: %v", err)
				}
			})
		})
	}
}

// TestUnexpectedData: data from the peer ends the connection, because a pipe only sends.
func TestUnexpectedData(t *testing.T) {
	piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
		l := listenAt(t, n)
		defer l.Close()
		up := e.waitUp(1)
		c := accept(t, l)
		defer c.Close()
		c.Write([]byte("hello"))
		if _, err := e.wait(up + 1); err == nil {
			t.Error("the connection stayed")
		}
	})
}

// TestManySenders: frames of concurrent senders arrive whole, those of each sender in order.
func TestManySenders(t *testing.T) {
	const senders, each = 8, 500
	piped(t, nil, func(n *memnet.Network, p *link.Pipe, e *events) {
		l := listenAt(t, n)
		defer l.Close()
		time.Sleep(2 * time.Second)
		c := accept(t, l)
		defer c.Close()
		var wg sync.WaitGroup
		for s := range senders {
			wg.Go(func() {
				for i := range each {
					if !p.Send(link.Kind(s), numbered(i, 20+i)) {
						t.Error("Send returned false")
					}
				}
			})
		}
		r := link.NewFrameReader(c, route)
		next := make([]int, senders)
		for range senders * each {
			kind, body, err := r.Read()
			if err != nil {
				t.Fatal(err)
			}
			if i := number(t, body); i != next[kind] {
				t.Fatalf("sender %d: frame %d after %d", kind, i, next[kind]-1)
			}
			next[kind]++
		}
		wg.Wait()
	})
}

// BenchmarkPipe sends over loopback to a reader of its own.
func BenchmarkPipe(b *testing.B) {
	for _, size := range []int{128, 4 << 10, 256 << 10} {
		b.Run(map[int]string{128: "128B", 4 << 10: "4KiB", 256 << 10: "256KiB"}[size], func(b *testing.B) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				b.Fatal(err)
			}
			defer l.Close()
			read := make(chan int, 1)
			go func() {
				defer close(read)
				c, err := l.Accept()
				if err != nil {
					return
				}
				defer c.Close()
				r := link.NewFrameReader(c, route)
				frames := 0
				for {
					_, body, err := r.Read()
					if err != nil {
						return
					}
					if frames++; len(body) == 0 {
						read <- frames
						frames = 0
					}
				}
			}()
			e := newEvents()
			p := link.NewPipe(e.config(func(ctx context.Context) (net.Conn, error) { return link.System{}.Dial(ctx, l.Addr().String()) }))
			e.wait(1)
			body := make([]byte, size)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				for !p.Send(link.KindRaft, body) {
					time.Sleep(20 * time.Microsecond) // the queue is full
				}
			}
			for !p.Send(link.KindRaft, nil) {
				time.Sleep(20 * time.Microsecond)
			}
			<-read
			p.Close()
			l.Close()
			<-read
		})
	}
}
