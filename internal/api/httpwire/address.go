package httpwire

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/kith-go/kith/internal/base/redact"
)

// DefaultAddr is where an agent serves the API by default.
const DefaultAddr = "127.0.0.1:2033"

// ParseBase returns the URL of an API. Its errors do not repeat the address, which may contain a
// password.
func ParseBase(base string) (string, error) {
	if base == "" {
		return "", errors.New("it is empty")
	}
	if redact.HasKey(base) {
		return "", errors.New("it contains a cluster key")
	}
	if !strings.Contains(base, "://") {
		if host, port, err := net.SplitHostPort(base); err != nil {
			_, port, _ = net.SplitHostPort(DefaultAddr)
			base = net.JoinHostPort(strings.Trim(base, "[]"), port)
		} else if host == "" {
			base = net.JoinHostPort("127.0.0.1", port)
		}
		base = "http://" + base
	}

	u, err := redact.ParseURL(base)
	switch {
	case err != nil:
		return "", err
	case u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("the scheme %q is neither http nor https", u.Scheme)
	case u.Hostname() == "":
		return "", errors.New("the host is missing")
	case u.User != nil:
		return "", errors.New("it contains a user; use a token instead")
	case u.RawQuery != "" || u.Fragment != "":
		return "", errors.New("it contains a query or a fragment")
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"), nil
}
