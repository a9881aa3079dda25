package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/connlimit"
)

// A sentinel is an idle connection whose end shows that the listener's process has died (S12).
//
// The kernel closes the connections of a dead process with a FIN, if they have no unread data. A
// firewall sends resets instead. A proxy that dies sends a FIN too, but it has replaced the
// dialler's source port, which the hello names. So after the welcome the listener sends one byte, its
// [Verdict]. Then both sides only read, and TCP keep-alives preserve the state of NAT. A live listener
// writes a goodbye before it closes the connection, except in [Link.Close].

// Verdict is what the listener says about a sentinel. The zero value means no verdict.
type Verdict byte

const (
	// VerdictDirect: both ends see the same source port, so a FIN comes from the listener's kernel.
	VerdictDirect Verdict = 'D'
	// VerdictResets is VerdictDirect on Windows, which resets the connections of a killed process.
	// Only Link.Close sends a FIN there.
	VerdictResets Verdict = 'R'
	// VerdictIndirect: something between the nodes has changed the source port.
	VerdictIndirect Verdict = 'I'
)

// IsDirect reports whether a FIN on the sentinel is evidence.
func (v Verdict) IsDirect() bool { return v == VerdictDirect || v == VerdictResets }

const (
	// goodbye ends a sentinel of a live listener. It can also replace the verdict.
	goodbye = 'G'
	// yieldTime is how long a link keeps no sentinels after its process has run out of descriptors.
	yieldTime = time.Minute
	// maxVerdicts limits the diallers whose verdict a listener remembers. Only voters dial.
	maxVerdicts = 64
)

var errNoRoom = errors.New("link: too few file descriptors for a sentinel")

// sentinels are the open sentinels of a link, dialled and accepted. They are limited to
// connlimit.Budget, apart from other connections. The zero value is ready. It is safe for concurrent
// use.
type sentinels struct {
	mu       sync.Mutex // guards the fields below
	open     map[net.Conn]struct{}
	yielded  time.Time             // when descriptors ran out last
	verdicts map[string]runVerdict // the latest, by the name of the dialler
}

// runVerdict is a verdict for one incarnation of a dialler.
type runVerdict struct {
	incarnation uint64
	verdict     Verdict
}

// add counts a sentinel, unless there is no room for it.
func (s *sentinels) add(conn net.Conn) bool {
	limit := connlimit.Budget()

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) >= limit || !s.yielded.IsZero() && time.Since(s.yielded) < yieldTime {
		return false
	}

	if s.open == nil {
		s.open = make(map[net.Conn]struct{})
	}
	s.open[conn] = struct{}{}
	return true
}

func (s *sentinels) remove(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, conn)
}

// yieldIfExhausted makes the readers of all sentinels end them, if err is a lack of descriptors.
func (s *sentinels) yieldIfExhausted(err error) {
	if !sockerr.OutOfDescriptors(err) {
		return
	}

	s.mu.Lock()
	open := s.open
	s.open, s.yielded = nil, time.Now()
	s.mu.Unlock()

	for conn := range open {
		conn.SetReadDeadline(time.Unix(1, 0))
	}
}

func (s *sentinels) noteVerdict(dialler Identity, v Verdict) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.verdicts == nil || len(s.verdicts) >= maxVerdicts {
		s.verdicts = make(map[string]runVerdict)
	}
	s.verdicts[dialler.Name] = runVerdict{dialler.Incarnation, v}
}

// noteRun forgets the verdict for a node if it was for another incarnation, because the new
// incarnation may dial no sentinels.
func (s *sentinels) noteRun(other Identity) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.verdicts[other.Name].incarnation != other.Incarnation {
		delete(s.verdicts, other.Name)
	}
}

// VerdictFor returns what this link has last said about a sentinel of the node with this name, zero
// if the present incarnation of that node has dialled none.
func (l *Link) VerdictFor(dialler string) Verdict {
	l.sentinels.mu.Lock()
	defer l.sentinels.mu.Unlock()
	return l.sentinels.verdicts[dialler].verdict
}

// serveSentinel keeps an accepted sentinel until it ends, and closes it.
func (l *Link) serveSentinel(conn net.Conn, hello Hello) {
	defer sayGoodbye(conn)

	verdict := judgeSentinel(conn, hello)
	l.sentinels.noteVerdict(hello.Identity, verdict)
	if !l.sentinels.add(conn) {
		return
	}
	defer l.sentinels.remove(conn)

	tracked, _ := trackedOf(conn)
	tracked.release() // a sentinel must not keep other connections out
	if _, err := conn.Write([]byte{byte(verdict)}); err == nil && verdict.IsDirect() {
		_, _ = readByte(conn) // the dialler sends nothing, so any result ends the sentinel
	}
}

func judgeSentinel(conn net.Conn, hello Hello) Verdict {
	tracked, _ := trackedOf(conn)
	_, isSocket := tracked.Conn.(syscall.Conn)

	samePort := hello.SourcePort != 0 && hello.SourcePort == portOf(conn.RemoteAddr())
	switch {
	case !samePort && !mutation.Bug(mutation.TrustProxy):
		return VerdictIndirect
	case isSocket && runtime.GOOS == "windows":
		return VerdictResets
	}
	return VerdictDirect
}

// portOf returns 0 for an address that is not an IP address with a port.
func portOf(addr net.Addr) uint16 {
	if addr == nil {
		return 0
	}
	at, _ := addrPort(addr)
	return at.Port()
}

// sayGoodbye closes an accepted sentinel so that the dialler sees no bare FIN. The write does not
// block, because the connection is idle.
func sayGoodbye(conn net.Conn) {
	defer HangUp(conn)
	if mutation.Bug(mutation.NoGoodbye) {
		return
	}

	if _, err := conn.Write([]byte{goodbye}); err != nil {
		tracked, _ := trackedOf(conn)
		if tcp, ok := tracked.Conn.(interface{ SetLinger(seconds int) error }); ok {
			tcp.SetLinger(0) // Close then sends a reset
		}
	}
}

// KeepSentinel takes over a connection that [Link.Dial] has returned for a [Sentinel]. It passes
// the listener's verdict to opened and, if the sentinel is direct, blocks until the sentinel or ctx
// ends. It returns nil only for a FIN without a goodbye: then the listener's process has died, or
// has closed its link.
func KeepSentinel(ctx context.Context, conn net.Conn, opened func(Verdict)) error {
	defer HangUp(conn)
	stop := context.AfterFunc(ctx, func() { HangUp(conn) })
	defer stop()

	tracked, _ := trackedOf(conn)
	if !tracked.link.sentinels.add(conn) {
		return errNoRoom
	}
	defer tracked.link.sentinels.remove(conn)

	// A FIN before the verdict proves nothing: a listener whose handshake is late just closes.
	inTime := expireAfter(conn, handshakeTimeout, handshakeHops)
	first, err := readByte(conn)
	inTime()
	if err != nil {
		return fmt.Errorf("link: no verdict on a sentinel: %w", noEOF(err))
	}
	if first == goodbye {
		return errNoRoom
	}

	verdict := Verdict(first)
	opened(verdict)
	if !verdict.IsDirect() {
		return errors.New("link: the sentinel is not direct")
	}

	// This side must never write: a write could consume the error of a reset, and the read would
	// then see EOF.
	switch _, err := readByte(conn); {
	case err == nil:
		return errors.New("link: the peer has ended the sentinel")
	case errors.Is(err, io.EOF), sockerr.Reset(err) && mutation.Bug(mutation.ResetIsFIN):
		return nil
	default:
		return err
	}
}

func readByte(r io.Reader) (byte, error) {
	var b [1]byte
	_, err := io.ReadFull(r, b[:])
	return b[0], err
}
