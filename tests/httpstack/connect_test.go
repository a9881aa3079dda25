package httpstack

import (
	"context"
	"errors"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/kith-go/kith/forward"
)

func connectServer(x *exchange) http.Handler {
	unary := func(ctx context.Context, r *connect.Request[message]) (*connect.Response[message], error) {
		err := x.work(ctx)
		x.report(handler, r.Msg.Value, r.Peer().Protocol, kind(err))
		return connect.NewResponse(r.Msg), connectError(ctx, err)
	}
	list := func(ctx context.Context, r *connect.Request[message], stream *connect.ServerStream[message]) error {
		stream.ResponseTrailer().Set("Cost", "3")
		stream.Send(r.Msg)
		err := x.secondHalf(ctx)
		if err == nil {
			err = stream.Send(wrapperspb.String("two"))
		}
		x.report(handler, kind(err))
		return connectError(ctx, err)
	}
	chat := func(ctx context.Context, stream *connect.BidiStream[message, message]) error {
		if err := x.answer(connectConversation(stream.Send, stream.Receive)); err != nil {
			return connectError(ctx, err)
		}
		return connect.NewError(connect.CodeOutOfRange, errors.New("enough"))
	}

	mux := http.NewServeMux()
	mux.Handle("/test.Echo/Unary", connect.NewUnaryHandler("/test.Echo/Unary", unary))
	mux.Handle("/test.Echo/List", connect.NewServerStreamHandler("/test.Echo/List", list))
	mux.Handle("/test.Echo/Chat", connect.NewBidiStreamHandler("/test.Echo/Chat", chat))
	return mux
}

// connectError asks the client to call again after a move.
func connectError(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), forward.ErrMoved) {
		return connect.NewError(connect.CodeUnavailable, forward.ErrMoved)
	}
	return err
}

func connectConversation(send func(*message) error, receive func() (*message, error)) conversation {
	return conversation{
		send: func(text string) error { return send(wrapperspb.String(text)) },
		receive: func() (string, error) {
			m, err := receive()
			return m.GetValue(), err
		},
	}
}

func connectClient(x *exchange, method string) *connect.Client[message, message] {
	return connect.NewClient[message, message](x.server.Client(), x.server.URL+"/test.Echo/"+method)
}

func connectUnary(x *exchange) string {
	reply, err := connectClient(x, "Unary").CallUnary(x.ctx, connect.NewRequest(wrapperspb.String("one")))
	if err != nil {
		return err.Error()
	}
	return reply.Msg.Value
}

func connectList(x *exchange) string {
	stream, err := connectClient(x, "List").CallServerStream(x.ctx, connect.NewRequest(wrapperspb.String("one")))
	if err != nil {
		return err.Error()
	}
	defer stream.Close()

	var got []string
	for stream.Receive() {
		if got = append(got, stream.Msg().Value); len(got) == 1 {
			x.midway()
		}
	}
	if err := stream.Err(); err != nil {
		return line(got, err)
	}
	return line(got, "ok", stream.ResponseTrailer())
}

func connectChat(x *exchange) string {
	stream := connectClient(x, "Chat").CallBidiStream(x.ctx)
	defer stream.CloseResponse()
	defer stream.CloseRequest()
	return line(x.chat(connectConversation(stream.Send, stream.Receive)))
}
