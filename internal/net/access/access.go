// Package access has the one rule for all listeners of a node: a caller needs a token, a key, or the
// node's own user. An address opens nothing. Only Config.Insecure, or a setting with "open" in its
// name, does. docs/reference/security.md has the result for each listener.
//
// Each protocol verifies its own token or key. The functions do not wait for the network, and are
// safe for concurrent use.
package access

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/kith-go/kith/internal/net/sockowner"
	"github.com/kith-go/kith/kithtype"
)

// ErrNoSecret means that the caller lacks the listener's token.
var ErrNoSecret = errors.New("a token is required")

// Rule is the configuration of a listener. The zero value admits this process's user and root.
type Rule struct {
	// Secret means that every caller needs the listener's token.
	Secret bool
	// Open means that any user will do. Secret overrides it.
	Open bool
}

// IsOpen reports whether a node has nothing to protect from other users, because its control port
// admits them: it has no key, and is insecure or cannot tell users apart.
func IsOpen(node kithtype.Status) bool { return !node.Encrypted && !node.SameUser }

// Caller is the other end of a connection.
type Caller struct {
	// HasSecret means that the caller has shown the listener's token.
	HasSecret bool
	// Local is the address that the caller has reached. It is nil if that is unknown, or if there is
	// no connection, because the program itself calls a handler.
	Local net.Addr
	// Remote is the caller's address, "" if the program itself calls.
	Remote string
}

// CallerOf returns the caller of an accepted connection.
func CallerOf(c net.Conn) Caller {
	return Caller{Local: c.LocalAddr(), Remote: c.RemoteAddr().String()}
}

// Admit returns nil if the caller may use the listener. Otherwise the error is [ErrNoSecret], or
// says what is known of the caller's user. It may match an error of package sockowner.
func (r Rule) Admit(c Caller) error {
	switch {
	case c.HasSecret:
		return nil
	case r.Secret:
		return ErrNoSecret
	case r.Open:
		return nil
	}
	return checkUser(c)
}

// checkUser returns nil if the caller is this process's user or root.
func checkUser(c Caller) error {
	switch {
	case c.Local == nil && c.Remote == "":
		return nil
	case c.Local == nil:
		return sockowner.CheckSender(c.Remote)
	case c.Local.Network() == "pipe": // net.Pipe
		return nil
	case strings.HasPrefix(c.Local.Network(), "unix"):
		return checkSocketFile(c.Local.String())
	}
	return sockowner.CheckCaller(c.Local.String(), c.Remote)
}

// checkSocketFile returns nil if only the owner of a unix socket, and root, can connect to it. An
// abstract socket has no file, and is open to all.
func checkSocketFile(path string) error {
	info, err := os.Stat(path)
	if err != nil || strings.HasPrefix(path, "@") || info.Mode().Perm()&0o022 != 0 {
		return fmt.Errorf("other users may be able to connect to the socket %s, because it is no file with the mode 0600", path)
	}
	return nil
}
