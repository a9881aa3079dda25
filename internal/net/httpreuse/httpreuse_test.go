package httpreuse_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/net/httpreuse"
	"github.com/kith-go/kith/kithtest/memnet"
)

const address = "10.0.0.1:80"

// server replies after a second, without a body. It aborts requests named "abort". It takes an
// hour for "slow", and for "hinted", which first gets the status 103.
type server struct {
	host *memnet.Host
	got  chan string // the name and the body of each request
}

func startServer(t *testing.T) *server {
	network := memnet.New(1)
	s := &server{network.Host(netip.MustParseAddr("10.0.0.1")), make(chan string, 10)}
	listener, err := s.host.Listen(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}

	h := &http.Server{Handler: s, Protocols: new(http.Protocols)}
	h.Protocols.SetHTTP1(true)
	h.Protocols.SetUnencryptedHTTP2(true)
	go h.Serve(listener)
	t.Cleanup(func() {
		h.Close()
		network.Close()
	})
	return s
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, delay := path.Base(r.URL.Path), time.Second
	body, _ := io.ReadAll(r.Body)
	s.got <- name + string(body)

	switch name {
	case "abort":
		panic(http.ErrAbortHandler)
	case "hinted":
		w.WriteHeader(http.StatusEarlyHints)
		delay = time.Hour
	case "slow":
		delay = time.Hour
	}

	select {
	case <-time.After(delay):
		w.Header().Set(httpwire.RevisionHeader, "1")
	case <-r.Context().Done():
	}
}

func (s *server) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return s.host.Dial(ctx, addr)
}

// drain returns what c has now.
func drain(c <-chan string) (all []string) {
	for len(c) > 0 {
		all = append(all, <-c)
	}
	return all
}

// sender sends a request that package http would not repeat.
type sender func(ctx context.Context, name string) error

func viaClient(t *testing.T, transport *http.Transport) sender {
	c, err := client.New(address, "", client.WithTransport(transport))
	if err != nil {
		t.Fatal(err)
	}
	return func(ctx context.Context, name string) error {
		_, err := c.Set(ctx, name, []byte("=1"), client.WriteOptions{})
		return err
	}
}

func via(transport http.RoundTripper) sender {
	return func(ctx context.Context, name string) error {
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/"+name, strings.NewReader("=1"))
		resp, err := transport.RoundTrip(r)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
}

// start sends a request in the background, and returns when nothing more happens at this time.
func (send sender) start(ctx context.Context, name string) (cancel func(), result <-chan error) {
	ctx, stop := context.WithCancelCause(ctx)
	done := make(chan error, 1)
	go func() {
		defer stop(nil)
		done <- send(ctx, name)
	}()

	synctest.Wait()
	return func() { stop(errors.New(name + " has given up")) }, done
}

// pauseAtReuse returns a context that stops package http after it has offered the connection of the
// request for reuse.
func pauseAtReuse(t *testing.T) (ctx context.Context, offered <-chan struct{}, resume func()) {
	paused, resumed := make(chan struct{}), make(chan struct{})
	trace := &httptrace.ClientTrace{PutIdleConn: func(error) {
		close(paused)
		<-resumed
	}}
	return httptrace.WithClientTrace(t.Context(), trace), paused, func() { close(resumed) }
}

// TestCancellationSparesTheOtherRequest: the second request takes the connection before the first
// has returned, and one of the two is canceled.
func TestCancellationSparesTheOtherRequest(t *testing.T) {
	for _, spared := range []string{"first", "second"} {
		t.Run(spared, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startServer(t)
				send := viaClient(t, &http.Transport{DialContext: s.dial})

				ctx, offered, resume := pauseAtReuse(t)
				cancelFirst, first := send.start(ctx, "first")
				<-offered
				cancelSecond, second := send.start(t.Context(), "second")

				cancel, canceled, result := cancelFirst, first, second
				if spared == "first" {
					cancel, canceled, result = cancelSecond, second, first
				}
				cancel()
				synctest.Wait()
				resume()

				if err := <-result; err != nil {
					t.Errorf("the %s request has failed: %v", spared, err)
				}
				if err := <-canceled; err == nil {
					t.Error("the canceled request has succeeded")
				}
				if got := drain(s.got); strings.Count(strings.Join(got, " "), spared+"=1") != 1 {
					t.Errorf("the server got %q", got)
				}
			})
		})
	}
}

// TestSeveralConnectionsAreClosed: a request loses two connections in turn. It goes on to a third if
// its body can be read again.
func TestSeveralConnectionsAreClosed(t *testing.T) {
	for _, stream := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := startServer(t)
			guarded := httpreuse.Guard(&http.Transport{DialContext: s.dial})

			var cancels []func()
			for _, name := range []string{"first", "second"} {
				ctx, _, resume := pauseAtReuse(t)
				defer resume()
				cancel, _ := via(guarded).start(ctx, name)
				cancels = append(cancels, cancel)
				time.Sleep(time.Second / 4)
			}
			time.Sleep(time.Second) // until both have their replies
			drain(s.got)

			_, result := via(roundTripper(func(r *http.Request) (*http.Response, error) {
				if stream {
					r.GetBody = nil
				}
				return guarded.RoundTrip(r)
			})).start(t.Context(), "third")
			for _, cancel := range slices.Backward(cancels) { // package http prefers the latest connection
				cancel()
				synctest.Wait()
			}

			err, want := <-result, []string{"third=1"}
			if stream {
				want = nil
			}
			if got := drain(s.got); (err != nil) != stream || !slices.Equal(got, want) {
				t.Errorf("stream %v: the server got %q, and the error is %v", stream, got, err)
			}
			if n := guarded.Tracked(); n != 0 {
				t.Errorf("stream %v: %d connections are still tracked", stream, n)
			}
		})
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// wrappedConn cannot be the key of a map.
type wrappedConn struct {
	net.Conn
	_ func()
}

func TestSentRequestIsNotRepeated(t *testing.T) {
	for name, configure := range map[string]func(*http.Transport, *server){
		"HTTP/1": func(*http.Transport, *server) {},
		"HTTP/2": func(transport *http.Transport, _ *server) { useHTTP2(transport) },
		"wrapped connection": func(transport *http.Transport, s *server) {
			transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := s.dial(ctx, network, addr)
				return wrappedConn{Conn: conn}, err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startServer(t)
				transport := &http.Transport{DialContext: s.dial}
				configure(transport, s)
				send := via(httpreuse.Guard(transport))

				if err := send(t.Context(), "first"); err != nil {
					t.Fatal(err)
				}
				if err := send(t.Context(), "abort"); err == nil {
					t.Error("an aborted request has succeeded")
				}
				if got := drain(s.got); !slices.Equal(got, []string{"first=1", "abort=1"}) {
					t.Errorf("the server got %q", got)
				}
			})
		})
	}
}

func useHTTP2(transport *http.Transport) {
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetUnencryptedHTTP2(true)
}

func TestHTTP2RequestsShareAConnection(t *testing.T) {
	for name, delay := range map[string]time.Duration{"slow": 0, "hinted": httpreuse.MaxWait} {
		synctest.Test(t, func(t *testing.T) {
			transport := &http.Transport{DialContext: startServer(t).dial, MaxConnsPerHost: 1}
			useHTTP2(transport)
			send := via(httpreuse.Guard(transport))

			cancel, slow := send.start(t.Context(), name)
			time.Sleep(time.Second)

			began := time.Now()
			if err := send(t.Context(), "quick"); err != nil || time.Since(began) > time.Second+delay {
				t.Errorf("beside the request %q, another took %v: %v", name, time.Since(began), err)
			}
			cancel()
			<-slow
		})
	}
}

// TestDialerSendsRequests: they inherit the trace of the request that needs the connection.
func TestDialerSendsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startServer(t)
		lookUp := via(&http.Transport{DialContext: s.dial})
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := lookUp(ctx, "address"); err != nil {
				return nil, err
			}
			return s.dial(ctx, network, addr)
		}
		send := via(httpreuse.Guard(&http.Transport{DialContext: dial}))

		cancel, slow := send.start(t.Context(), "slow")
		time.Sleep(2 * time.Second)

		began := time.Now()
		if err := send(t.Context(), "quick"); err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("two requests of a second each took %v: %v", time.Since(began), err)
		}
		cancel()
		<-slow
	})
}

func TestTraceOfTheCallerStillWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := make(chan string, 10)
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
			GetConn:              func(string) { events <- "get" },
			GotConn:              func(httptrace.GotConnInfo) { events <- "got" },
			WroteHeaders:         func() { events <- "wrote" },
			GotFirstResponseByte: func() { events <- "reply" },
		})
		send := via(httpreuse.Guard(&http.Transport{DialContext: startServer(t).dial}))
		if err := send(ctx, "traced"); err != nil {
			t.Fatal(err)
		}

		if got := drain(events); !slices.Equal(got, []string{"get", "got", "wrote", "reply"}) {
			t.Errorf("the trace got %q", got)
		}
	})
}
