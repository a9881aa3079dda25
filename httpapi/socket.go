package httpapi

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
)

// ListenSocket opens a unix socket for the API at path. Only the user that runs this process, and
// root, can connect to it, and [Serve] grants its clients all rights without a token. It replaces a
// socket that another process has left there; so only one process may use the path. Close removes
// the socket. A path of more than about 90 bytes is too long for most systems.
func ListenSocket(ctx context.Context, path string) (net.Listener, error) {
	fail := func(err error) (net.Listener, error) {
		return nil, fmt.Errorf("httpapi: cannot listen on the unix socket %s: %w", path, err)
	}

	dir, err := os.MkdirTemp(filepath.Dir(path), ".http") // mode 0700, so no other user can connect before the socket has its mode
	if err != nil {
		return fail(err)
	}
	defer os.RemoveAll(dir)

	created := filepath.Join(dir, "s")
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "unix", created)
	if err != nil {
		return fail(err)
	}

	unix := ln.(*net.UnixListener)
	unix.SetUnlinkOnClose(false)
	if err = os.Chmod(created, 0o600); err == nil {
		err = os.Rename(created, path)
	}
	var file fs.FileInfo
	if err == nil {
		file, err = os.Lstat(path)
	}
	if err != nil {
		unix.Close()
		return fail(err)
	}
	return &socket{UnixListener: unix, path: path, file: file}, nil
}

// socket is a listener of ListenSocket.
type socket struct {
	*net.UnixListener
	path string
	file fs.FileInfo

	beforeClose func() // may be nil
}

// Addr implements net.Listener.
func (s *socket) Addr() net.Addr { return &net.UnixAddr{Name: s.path, Net: "unix"} }

// Close implements net.Listener.
func (s *socket) Close() error {
	if s.beforeClose != nil {
		s.beforeClose()
	}

	now, missing := os.Lstat(s.path)
	err := s.UnixListener.Close()
	if err == nil && missing == nil && os.SameFile(now, s.file) { // a successor may have replaced it
		os.Remove(s.path)
	}
	return err
}
