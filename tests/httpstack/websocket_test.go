package httpstack

import (
	"context"
	"errors"
	"net/http"
	"os"
	"time"

	coder "github.com/coder/websocket"
	gorilla "github.com/gorilla/websocket"
)

// closeEnough is the code with which the handlers end a whole conversation.
const closeEnough = 4000

var subprotocols = []string{"chat"}

// upgrade runs fn with a connection of gorilla. That knows no contexts, so only its end stops a read.
func (x *exchange) upgrade(fn func(*gorilla.Conn)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		upgrader := gorilla.Upgrader{Subprotocols: subprotocols}
		conn, err := upgrader.Upgrade(w, r, nil)
		if err != nil {
			x.report(handler, err)
			return
		}
		defer conn.Close()
		fn(conn)
	})
}

func gorillaSocket(x *exchange) http.Handler {
	return x.upgrade(func(conn *gorilla.Conn) {
		if x.answer(gorillaConversation(conn)) == nil {
			conn.WriteControl(gorilla.CloseMessage, gorilla.FormatCloseMessage(closeEnough, ""), time.Time{})
		}
	})
}

// floodSocket writes after the first message, and drops a client that does not keep up.
func floodSocket(x *exchange) http.Handler {
	return x.upgrade(func(conn *gorilla.Conn) {
		_, _, err := conn.ReadMessage()
		for err == nil {
			conn.SetWriteDeadline(time.Now().Add(time.Second))
			err = conn.WriteMessage(gorilla.TextMessage, []byte(half))
		}
		x.report(handler, "timeout:", os.IsTimeout(err))
	})
}

func gorillaConversation(conn *gorilla.Conn) conversation {
	return conversation{
		send: func(text string) error { return conn.WriteMessage(gorilla.TextMessage, []byte(text)) },
		receive: func() (string, error) {
			_, text, err := conn.ReadMessage()
			return string(text), err
		},
	}
}

// dialGorilla returns a connection that closes when the client leaves.
func dialGorilla(x *exchange) (*gorilla.Conn, error) {
	dialer := gorilla.Dialer{Subprotocols: subprotocols, HandshakeTimeout: patience}
	conn, _, err := dialer.DialContext(x.ctx, "ws://"+x.server.Listener.Addr().String(), nil)
	if err == nil {
		context.AfterFunc(x.ctx, func() { conn.Close() })
	}
	return conn, err
}

// neverRead sends heartbeats until the connection is closed.
func neverRead(x *exchange) string {
	conn, err := dialGorilla(x)
	if err != nil {
		return err.Error()
	}

	if x.midway() {
		conn.WriteMessage(gorilla.TextMessage, []byte("subscribe"))
	}
	for conn.WriteMessage(gorilla.PongMessage, nil) == nil {
		time.Sleep(50 * time.Millisecond)
	}
	return "closed"
}

func gorillaChat(x *exchange) string {
	conn, err := dialGorilla(x)
	if err != nil {
		return err.Error()
	}

	got, err := x.chat(gorillaConversation(conn))
	if closed, ok := errors.AsType[*gorilla.CloseError](err); ok {
		return line(conn.Subprotocol(), got, closed.Code)
	}
	return line(conn.Subprotocol(), got, err)
}

func coderSocket(x *exchange) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, err := coder.Accept(w, r, &coder.AcceptOptions{Subprotocols: subprotocols})
		if err != nil {
			x.report(handler, err)
			return
		}
		defer conn.CloseNow()

		if x.answer(coderConversation(r.Context(), conn)) == nil {
			conn.Close(closeEnough, "")
		}
	})
}

func coderConversation(ctx context.Context, conn *coder.Conn) conversation {
	return conversation{
		send: func(text string) error { return conn.Write(ctx, coder.MessageText, []byte(text)) },
		receive: func() (string, error) {
			_, text, err := conn.Read(ctx)
			return string(text), err
		},
	}
}

func coderChat(x *exchange) string {
	conn, _, err := coder.Dial(x.ctx, x.server.URL, &coder.DialOptions{HTTPClient: x.server.Client(), Subprotocols: subprotocols})
	if err != nil {
		return err.Error()
	}
	defer conn.CloseNow()

	got, err := x.chat(coderConversation(x.ctx, conn))
	return line(conn.Subprotocol(), got, int(coder.CloseStatus(err)))
}
