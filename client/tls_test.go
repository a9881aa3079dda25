package client

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
)

// A socket of another user is no reason to start an agent.
func TestPermissionError(t *testing.T) {
	denied := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "unix", Err: os.NewSyscallError("connect", syscall.EACCES)}
	}}
	c, err := New("unix:http.sock", "", WithTransport(denied))
	if err != nil {
		t.Fatal(err)
	}

	_, err = c.Status(t.Context())
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "run as that user") || strings.Contains(err.Error(), "agent") {
		t.Errorf("got %v", err)
	}
}
