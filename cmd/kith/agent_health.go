package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/net/connlimit"
)

// maxHealthConns bounds the connections to the port of --health. One address has a quarter of them at most, so that a stranger cannot keep an
// orchestrator from seeing that the node is alive.
const maxHealthConns = 256

// healthListener closes connections that exceed the limit.
type healthListener struct {
	net.Listener
	limit *connlimit.Limiter
}

func (l healthListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		client := connlimit.Host(conn.RemoteAddr().String())
		if l.limit.Enter(client) == nil {
			return &healthConn{conn, sync.OnceFunc(func() { l.limit.Leave(client) })}, nil
		}
		conn.Close()
	}
}

type healthConn struct {
	net.Conn
	leave func()
}

func (c *healthConn) Close() error {
	c.leave()
	return c.Conn.Close()
}

// serveHealth serves the health and the metrics of the node at addr, if it is not empty. stop ends that.
func serveHealth(ctx context.Context, node *kith.Node, addr string, log *slog.Logger) (stop func(), err error) {
	if addr == "" {
		return func() {}, nil
	}
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("--health: %w", err)
	}
	srv := &http.Server{
		Handler: httpapi.Health(node), ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: 30 * time.Second, MaxHeaderBytes: 16 << 10,
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		srv.Serve(healthListener{ln, connlimit.New(maxHealthConns/4, maxHealthConns)})
	}()
	log.Info("serving health and metrics", "address", ln.Addr().String())
	return func() {
		srv.Close()
		<-ended
	}, nil
}
