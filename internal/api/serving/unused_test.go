package serving

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Package http reports the states of HTTP/2 connections from other code, with wrapped connections.
func TestDropUnusedSparesRequests(t *testing.T) {
	for _, protocol := range []string{"HTTP/1", "HTTP/2", "HTTP/2 without TLS"} {
		t.Run(protocol, func(t *testing.T) {
			dropped := make(chan struct{})
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				http.NewResponseController(w).Flush()
				<-dropped
				io.WriteString(w, "whole")
			}))
			defer s.Close()
			shutdown := DropUnused(s.Config)

			switch protocol {
			case "HTTP/2":
				s.EnableHTTP2 = true
				s.StartTLS()
			case "HTTP/2 without TLS":
				s.Config.Protocols = new(http.Protocols)
				s.Config.Protocols.SetUnencryptedHTTP2(true)
				s.Start()
				s.Client().Transport.(*http.Transport).Protocols = s.Config.Protocols
			default:
				s.Start()
			}

			unused, err := net.Dial("tcp", s.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer unused.Close()
			reply, err := s.Client().Get(s.URL)
			if err != nil {
				t.Fatal(err)
			}
			defer reply.Body.Close()

			stopped := make(chan error)
			go func() { stopped <- shutdown(context.Background()) }()
			io.ReadAll(unused)
			close(dropped)

			if body, err := io.ReadAll(reply.Body); string(body) != "whole" || err != nil {
				t.Errorf("the reply is %q, %v", body, err)
			}
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})
	}
}

// The client has a connection when Shutdown begins, and its preface is still on its way.
func TestDropUnusedAwaitsHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := httptest.NewTestServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		shutdown := DropUnused(s.Config)

		var stopping sync.WaitGroup
		defer stopping.Wait()
		transport := s.Client().Transport.(*http.Transport)
		defer transport.CloseIdleConnections()

		dial := transport.DialContext
		transport.Protocols = s.Config.Protocols
		transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			synctest.Wait()
			stopping.Go(func() { shutdown(context.Background()) })
			time.Sleep(handshakeTime / 2)
			return conn, err
		}

		reply, err := s.Client().Post("http://shop/", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		reply.Body.Close()
	})
}
