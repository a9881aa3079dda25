package kithgrpc_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/test/bufconn"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/service"
)

// TestServerReturns: gRPC's backoff ends when the instance serves again, and a connection that
// works outlasts failed checks.
func TestServerReturns(t *testing.T) {
	for name, config := range map[string]string{"pick_first": "{}", "round_robin": roundRobin} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				testServerReturns(t, c.Node("alpha").Services(), config)
			})
		})
	}
}

func testServerReturns(t *testing.T, registry *service.Registry, config string) {
	var failing atomic.Bool
	check := func(context.Context) error {
		if failing.Load() {
			return errors.New("down")
		}
		return nil
	}
	ln := bufconn.Listen(1 << 16)
	s := serve(t, registry, ln, service.Config{Address: "a:1", Health: check})

	conns := make(chan net.Conn, 10)
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		if err := check(ctx); err != nil {
			return nil, err
		}
		conn, err := ln.DialContext(ctx)
		conns <- conn
		return conn, err
	}
	call := connect(t, registry, "kith:///api", grpc.WithDefaultServiceConfig(config), grpc.WithContextDialer(dial),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Hour, MaxDelay: time.Hour}}))

	breakConnection := func() {
		failing.Store(true)
		(<-conns).Close()
		time.Sleep(time.Second)
		if call() == nil {
			t.Fatal("a call succeeds without a server")
		}
	}
	wantCall := func(when string) {
		failing.Store(false)
		time.Sleep(5 * time.Second)
		if err := call(); err != nil || len(conns) != 1 {
			t.Fatalf("%s: %v, and %d connections", when, err, len(conns))
		}
	}
	wantCall("at first")

	breakConnection()
	time.Sleep(20 * time.Second)
	wantCall("after an outage")

	failing.Store(true)
	time.Sleep(20 * time.Second)
	wantCall("after failed checks")

	breakConnection()
	s.registration.Close()
	failing.Store(false)
	again, err := registry.Register(t.Context(), "api", service.Config{Address: "a:1"})
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	wantCall("after a new registration")
}
