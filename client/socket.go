package client

import (
	"encoding/hex"
	"net"
	"net/http"
	"net/url"
	"strings"
)

const (
	// socketScheme begins the address of an API at a unix socket.
	socketScheme = "unix:"
	// socketHost ends the host in the URL of a request to a unix socket. The rest is its path in
	// hexadecimal digits, so that package http keeps connections to different sockets apart.
	socketHost = ".socket"
)

// requestURL returns the URL of a base for package http.
func requestURL(base string) string {
	if path, ok := strings.CutPrefix(base, socketScheme); ok {
		return "http://" + hex.EncodeToString([]byte(path)) + socketHost
	}
	return base
}

// socketAddress returns the unix socket that the address of a URL stands for. For other addresses
// it returns its arguments unchanged.
func socketAddress(network, addr string) (_, _ string) {
	host, _, _ := net.SplitHostPort(addr)
	if name, ok := strings.CutSuffix(host, socketHost); ok {
		if path, err := hex.DecodeString(name); err == nil {
			return "unix", string(path)
		}
	}
	return network, addr
}

// proxyFor is [http.ProxyFromEnvironment], but not for unix sockets.
func proxyFor(r *http.Request) (*url.URL, error) {
	if strings.HasSuffix(r.URL.Hostname(), socketHost) {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}
