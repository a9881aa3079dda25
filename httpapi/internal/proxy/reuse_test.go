package proxy

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/kithtest/memnet"
)

// The second request takes the connection before the first has returned, and one of the two is canceled.
func TestCancellationSparesTheOtherRequest(t *testing.T) {
	for canceled := range 2 {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New(1)
			defer network.Close()
			host, target := network.Host(netip.MustParseAddr("10.0.0.1")), &url.URL{Scheme: "http", Host: "10.0.0.1:80"}
			listener, err := host.Listen(t.Context(), target.Host)
			if err != nil {
				t.Fatal(err)
			}
			server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) })}
			go server.Serve(listener)
			defer server.Close()

			transport := NewTransport()
			transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }
			f := Forwarder{Transport: transport, HasClusterToken: func(*http.Request) bool { return false }}

			resume := make(chan struct{})
			paused := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{PutIdleConn: func(error) { <-resume }})
			var cancels [2]context.CancelFunc
			results := [2]chan error{make(chan error, 1), make(chan error, 1)}
			for i, ctx := range []context.Context{paused, t.Context()} {
				ctx, cancels[i] = context.WithCancel(ctx)
				r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(""))
				go func() {
					_, err := f.Forward(httptest.NewRecorder(), r, target)
					results[i] <- err
				}()
				time.Sleep(time.Duration(1-i) * 2 * time.Second) // until the first has its reply
				synctest.Wait()
			}

			cancels[canceled]()
			synctest.Wait()
			close(resume)
			if err := <-results[1-canceled]; err != nil {
				t.Errorf("canceling request %d has failed the other: %v", canceled, err)
			}
			if err := <-results[canceled]; err == nil {
				t.Errorf("the canceled request %d has succeeded", canceled)
			}
			time.Sleep(time.Second) // the handler returns
		})
	}
}
