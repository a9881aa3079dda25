package httpstack

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	xhttp2 "golang.org/x/net/http2"
)

// TestExternalHTTP2BodyIsReadAhead: forward knows the bodies of golang.org/x/net/http2 by the name of
// their type. An unknown body costs a round trip for each read.
func TestExternalHTTP2BodyIsReadAhead(t *testing.T) {
	const window, windows = 1 << 10, 8

	sent := make(chan struct{})
	entry, _ := setup{route: forwarded}.lead(t, startClusters(t).longDrain, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			select {
			case <-sent:
			case <-time.After(patience):
				t.Error("the upload waits for the handler")
			}
		}
		io.Copy(io.Discard, r.Body)
	}))

	server := httptest.NewUnstartedServer(entry)
	server.EnableHTTP2 = true
	//lint:ignore SA1019 programs still use this server
	if err := xhttp2.ConfigureServer(server.Config, &xhttp2.Server{MaxUploadBufferPerStream: window}); err != nil {
		t.Fatal(err)
	}
	server.StartTLS()
	defer server.Close()
	must(server.Client().Get(server.URL)).Body.Close() // the client learns the window

	var sending sync.WaitGroup
	defer sending.Wait()
	body, upload := io.Pipe()
	sending.Go(func() {
		defer close(sent)
		defer upload.Close()
		for range windows {
			io.WriteString(upload, strings.Repeat("x", window))
		}
	})

	reply := must(server.Client().Do(must(http.NewRequest(http.MethodPut, server.URL, body))))
	if reply.Body.Close(); reply.StatusCode != http.StatusOK || reply.ProtoMajor != 2 {
		t.Error(reply.Proto, reply.Status)
	}
}
