package client

import (
	"errors"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/kith-go/kith/internal/net/secret"
)

// WithTokenFile makes the client send the token in a file. When an agent refuses the token, the
// client reads the file again, and repeats the request if the token has changed. So sessions
// survive a token rotation. Unless you pass it an initial token, [New] reads the file and fails if
// it cannot.
func WithTokenFile(path string) Option {
	return func(c *Client) { c.setup.tokenFile = path }
}

// bearer is the token of a client and its copies. It is safe for concurrent use.
type bearer struct {
	file string // "" if the token never changes
	text atomic.Pointer[string]
}

func newBearer(token, file string) (b *bearer, err error) {
	if file != "" && token == "" {
		if token, err = secret.LoadTokenFile(file); err != nil {
			return nil, err
		}
	}
	if !validToken(token) {
		return nil, errors.New("kith: the token contains white space or characters that are not ASCII")
	}

	b = &bearer{file: file}
	b.text.Store(&token)
	return b, nil
}

func validToken(token string) bool {
	return !strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' })
}

func (b *bearer) get() string { return *b.text.Load() }

// renew reports whether err refuses the token that was sent, and the file now holds a different
// token.
func (b *bearer) renew(sent string, err error) bool {
	if e, ok := errors.AsType[*ReplyError](err); b.file == "" || !ok || e.Code != http.StatusUnauthorized {
		return false
	}
	if info, err := os.Stat(b.file); err != nil || !info.Mode().IsRegular() {
		return false // a pipe could block
	}

	token, err := secret.LoadToken(b.file)
	if err != nil || token == sent || !validToken(token) {
		return false
	}
	b.text.Store(&token)
	return true
}
