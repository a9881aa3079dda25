//go:build !linux

package acomm

import (
	"os"
	"syscall"
)

// restrictBeforeBind does nothing: on this system, a socket has no mode until it has a file.
func restrictBeforeBind(_, _ string, _ syscall.RawConn) error { return nil }

func restrictAfterBind(path string) error { return os.Chmod(path, 0o600) }
