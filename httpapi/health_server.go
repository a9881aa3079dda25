package httpapi

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/net/connlimit"
)

// maxHealthConns bounds the connections to the port of Config.HealthAddr. One address has a quarter
// of them at most, so that a stranger cannot keep an orchestrator from seeing that the node is alive.
const maxHealthConns = 256

// healthListener closes connections that exceed the limit.
type healthListener struct {
	net.Listener
	limit *connlimit.Limiter
	late  *late.Meter
}

func (l healthListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		client := connlimit.Host(conn.RemoteAddr().String())
		if l.limit.Enter(client) == nil {
			return &healthConn{lateConn{conn, l.late}, sync.OnceFunc(func() { l.limit.Leave(client) })}, nil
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

// serveHealth serves the health and the metrics of h on ln. When serving has ended, the node is not
// ready. stop closes ln and waits.
func serveHealth(serving context.Context, ln net.Listener, h *Handler) (stop func()) {
	health := h.health()
	serve := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			r = r.WithContext(context.WithValue(r.Context(), openKey{}, serving))
		}
		health.ServeHTTP(w, r)
	}

	srv := &http.Server{
		Handler:        http.HandlerFunc(serve),
		ErrorLog:       h.errorLog,
		ReadTimeout:    5 * time.Second,
		WriteTimeout:   10 * time.Second,
		IdleTimeout:    30 * time.Second,
		MaxHeaderBytes: maxHeaderBytes,
	}

	var running sync.WaitGroup
	running.Go(func() { srv.Serve(healthListener{ln, connlimit.New(maxHealthConns/4, maxHealthConns), h.late}) })
	return func() {
		srv.Close()
		running.Wait()
	}
}
