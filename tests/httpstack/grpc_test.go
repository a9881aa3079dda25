package httpstack

import (
	"context"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

type message = wrapperspb.StringValue

func grpcServer(x *exchange) http.Handler {
	unary := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var m message
		err := decode(&m)
		if err == nil {
			err = x.work(ctx)
		}
		x.report(handler, m.Value, metadata.ValueFromIncomingContext(ctx, "user"), kind(err))
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		return &m, grpc.SetTrailer(ctx, metadata.Pairs("cost", "3"))
	}
	chat := func(_ any, stream grpc.ServerStream) error {
		if err := x.answer(grpcConversation(stream.SendMsg, stream.RecvMsg)); err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}
		stream.SetTrailer(metadata.Pairs("cost", "3"))
		return status.Error(codes.OutOfRange, "enough")
	}

	server := grpc.NewServer()
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "test.Echo",
		Methods:     []grpc.MethodDesc{{MethodName: "Unary", Handler: unary}},
		Streams:     []grpc.StreamDesc{{StreamName: "Chat", Handler: chat, ClientStreams: true, ServerStreams: true}},
	}, nil)
	return server
}

func grpcConversation(send, receive func(any) error) conversation {
	return conversation{
		send: func(text string) error { return send(wrapperspb.String(text)) },
		receive: func() (string, error) {
			var m message
			err := receive(&m)
			return m.Value, err
		},
	}
}

func dialGRPC(x *exchange) *grpc.ClientConn {
	trust := credentials.NewTLS(x.server.Client().Transport.(*http.Transport).TLSClientConfig)
	return must(grpc.NewClient("passthrough:///"+x.server.Listener.Addr().String(), grpc.WithTransportCredentials(trust), grpc.WithNoProxy()))
}

func grpcUnary(x *exchange) string {
	conn := dialGRPC(x)
	defer conn.Close()

	var reply message
	var trailer metadata.MD
	ctx := metadata.AppendToOutgoingContext(x.ctx, "user", "ann")
	err := conn.Invoke(ctx, "/test.Echo/Unary", wrapperspb.String("one"), &reply, grpc.Trailer(&trailer))
	return line(reply.Value, trailer, status.Code(err), err)
}

func grpcChat(x *exchange) string {
	conn := dialGRPC(x)
	defer conn.Close()

	stream, err := conn.NewStream(x.ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test.Echo/Chat")
	if err != nil {
		return err.Error()
	}
	got, err := x.chat(grpcConversation(stream.SendMsg, stream.RecvMsg))
	return line(got, stream.Trailer(), err)
}
