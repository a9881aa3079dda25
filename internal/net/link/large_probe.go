package link

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// largeProbeBytes is more than one packet holds, also with jumbo frames.
const largeProbeBytes = 16 << 10

// ProbeLarge checks that large packets reach a node. It is Dial with the purpose LargeProbe.
func (l *Link) ProbeLarge(ctx context.Context, call Call) error {
	call.Purpose = LargeProbe
	_, _, err := l.Dial(ctx, call)
	return err
}

// sendLargeProbe is the dialler's half of a LargeProbe, after the handshake.
func sendLargeProbe(conn net.Conn) error {
	_, err := conn.Write(make([]byte, largeProbeBytes))
	if err == nil {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	if err != nil {
		return fmt.Errorf("no answer to a large packet: %w", err)
	}
	return nil
}

// answerLargeProbe is the listener's half. Errors are the dialler's to report. It waits longer than
// the dialler, which would otherwise see a closed connection instead of silence.
func answerLargeProbe(conn net.Conn) {
	defer expireAfter(conn, handshakeTimeout+time.Second, handshakeHops)()
	if _, err := io.CopyN(io.Discard, conn, largeProbeBytes); err == nil {
		conn.Write([]byte{1})
	}
}
