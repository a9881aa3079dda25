package docs

import (
	"crypto/tls"
	"net/http"

	"github.com/kith-go/kith/internal/testutil/wait"
)

// These clients accept the self-signed certificates of the tests' balancers. Over TLS, browser speaks
// HTTP/2, except for WebSockets. oldBrowser speaks HTTP/1.1.
var browser, oldBrowser = newBrowser(true), newBrowser(false)

func newBrowser(http2 bool) *http.Client {
	return &http.Client{
		Timeout:   wait.Patience,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: http2},
	}
}
