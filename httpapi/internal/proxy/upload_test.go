package proxy_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/httpapi/internal/proxy"
)

// startProxy returns a proxy for a server that may reply while it reads.
func startProxy(t *testing.T, server http.HandlerFunc) *httptest.Server {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		w.Header().Set("Connection", "close")
		server(w, r)
	}))
	t.Cleanup(backend.Close)

	target, err := proxy.ParseTarget(backend.URL)
	if err != nil {
		t.Fatal(err)
	}
	f := proxy.Forwarder{Transport: proxy.NewTransport(), HasClusterToken: func(*http.Request) bool { return false }}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { f.Forward(w, r, target) }))
	t.Cleanup(front.Close)
	return front
}

// beginUpload sends the head of a request and waits for that of the reply. finish sends the body.
func beginUpload(t *testing.T, front *httptest.Server, body string, chunked bool) (reply *http.Response, finish func()) {
	conn, err := net.Dial("tcp", front.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(20 * time.Second))

	header := fmt.Sprint("Content-Length: ", len(body))
	if chunked {
		header, body = "Transfer-Encoding: chunked", fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body)
	}
	fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: front\r\n%s\r\n\r\n", header)
	if reply, err = http.ReadResponse(bufio.NewReader(conn), nil); err != nil {
		t.Fatal(err)
	}

	return reply, func() {
		if _, err := io.WriteString(conn, body); err != nil {
			t.Error(err)
		}
	}
}

func TestReplyDuringUpload(t *testing.T) {
	front := startProxy(t, func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, err)
	})

	for _, size := range []int{10, 1 << 20} {
		for _, chunked := range []bool{false, true} {
			reply, finish := beginUpload(t, front, strings.Repeat("x", size), chunked)
			finish()
			if got, err := io.ReadAll(reply.Body); err != nil || string(got) != fmt.Sprint(size, nil) {
				t.Errorf("%d bytes, chunked %v: the server reports %q, %v", size, chunked, got, err)
			}
		}
	}
}

// TestRefusedUpload: the client gets the whole reply, and the unread body ends the connection.
func TestRefusedUpload(t *testing.T) {
	front := startProxy(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusForbidden) })

	for _, chunked := range []bool{false, true} {
		reply, finish := beginUpload(t, front, strings.Repeat("x", 100_000), chunked)
		finish()
		if got, err := io.ReadAll(reply.Body); err != nil || string(got) != "no\n" || !reply.Close {
			t.Errorf("chunked %v: %q, %v, close %v", chunked, got, err, reply.Close)
		}
	}
}

func TestCompleteUploadKeepsConnection(t *testing.T) {
	front := startProxy(t, func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })

	for i, body := range []io.Reader{nil, strings.NewReader("length"), io.MultiReader(strings.NewReader("chunked"))} {
		reply, err := front.Client().Post(front.URL, "text/plain", body)
		if err != nil {
			t.Fatal(err)
		}
		reply.Body.Close()
		if reply.Close {
			t.Errorf("request %d ends its connection", i)
		}
	}
}
