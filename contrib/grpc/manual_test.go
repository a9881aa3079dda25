package kithgrpc_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/kith-go/kith"
	kithgrpc "github.com/kith-go/kith/contrib/grpc"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/service"
)

// The first two functions show how a server and a client use the package.

func serveUntil(ctx context.Context, node *kith.Node, server *grpc.Server, ln net.Listener) error {
	go server.Serve(ln)
	defer server.GracefulStop()

	// The listener has an address that others can dial, such as 10.0.0.7:9000.
	registration, err := node.Services().Register(ctx, "api", service.Config{Address: ln.Addr().String()})
	if err != nil {
		return err
	}

	<-ctx.Done()
	defer time.Sleep(time.Second) // for the clients to notice
	return registration.Close()
}

func dial(registry *service.Registry) (*grpc.ClientConn, error) {
	return grpc.NewClient("kith:///api",
		grpc.WithResolvers(kithgrpc.NewResolver(registry)),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
	)
}

func TestManual(t *testing.T) {
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(s, new(server))
	serving, stop := context.WithCancel(t.Context())
	defer stop()
	served := make(chan error, 1)
	go func() { served <- serveUntil(serving, node, s, ln) }()

	conn, err := dial(node.Services())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.WaitForReady(true))
	if err != nil {
		t.Error(err)
	}

	stop()
	if err := <-served; err != nil && !errors.Is(err, context.Canceled) { // Register may not have returned yet
		t.Error(err)
	}
}
