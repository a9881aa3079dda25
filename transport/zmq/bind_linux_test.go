//go:build cgo

package zmq_test

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/transport/zmq"
)

func TestBoundNodeListensOnOneAddress(t *testing.T) {
	const bound, other = "127.0.0.2", "127.0.0.3"
	messages := int(ports.Reserve(t))
	control := messages + 1000

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	node, err := kith.Start(ctx, kith.Config{
		Name: "alpha", Dir: t.TempDir(), Insecure: true,
		Bind: bound, Join: net.JoinHostPort(bound, strconv.Itoa(control)), Expect: 1,
		Messages: kith.Messages{Engine: zmq.New},
		Logger:   slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()

	for _, port := range []int{messages, control} {
		for _, ip := range []string{bound, other} {
			conn, err := net.Dial("tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
			if err == nil {
				conn.Close()
			}
			if (err == nil) != (ip == bound) {
				t.Errorf("dialing %s at port %d: error %v", ip, port, err)
			}
		}
	}
}
