package link

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

// Ask sends a question to another node over a new connection and returns the answer and that node's
// identity. The purpose is Bootstrap unless the call says Join. It blocks until the answer arrives
// or ctx ends. It returns the same errors as Dial.
func (l *Link) Ask(ctx context.Context, call Call, question []byte) ([]byte, Identity, error) {
	if call.Purpose != Join {
		call.Purpose = Bootstrap
	}

	conn, id, err := l.Dial(ctx, call)
	if err != nil {
		return nil, id, err
	}
	answer, err := Exchange(ctx, conn, question)
	if err != nil {
		return nil, id, &PeerError{Name: id.Name, Addr: call.Addr, Err: err}
	}
	return answer, id, nil
}

// Exchange sends a question over conn, which it closes, and returns the answer. It blocks until that
// arrives or ctx ends.
func Exchange(ctx context.Context, conn net.Conn, question []byte) ([]byte, error) {
	defer HangUp(conn)
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	_, err := conn.Write(AppendFrame(nil, Route{}, KindQuestion, question))
	var answer []byte
	if err == nil {
		answer, err = readOnly(conn, KindAnswer)
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("no answer: %w", context.Cause(ctx))
	}
	return answer, err
}

// questionTimeout limits reading a question and sending its answer, each.
const questionTimeout = 5 * time.Second

// Answer serves an accepted Bootstrap or Join connection: it reads the question, passes it to answer, sends
// the reply and closes conn. answer may block.
func Answer(ctx context.Context, conn net.Conn, answer func(ctx context.Context, question []byte) []byte) error {
	defer conn.Close()
	stop := expireAfter(conn, questionTimeout, late.RoundTrip)
	question, err := readOnly(conn, KindQuestion)
	stop()
	if err != nil {
		return fmt.Errorf("link: reading a question: %w", err)
	}
	reply := answer(ctx, question)
	defer expireAfter(conn, questionTimeout, late.RoundTrip)()
	_, err = conn.Write(AppendFrame(nil, Route{}, KindAnswer, reply))
	return err
}

// readOnly reads the only frame of a connection.
func readOnly(conn io.Reader, want Kind) ([]byte, error) {
	kind, body, err := NewFrameReader(conn, Route{}).Read()
	if err != nil {
		return nil, noEOF(err)
	}
	if kind != want {
		return nil, fmt.Errorf("%w: its kind is %d, not %d", ErrFrame, kind, want)
	}
	return body, nil
}
