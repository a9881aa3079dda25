//go:build !linux

package zmtp

import "syscall"

// setAckTimeout keeps the system's default.
func setAckTimeout(syscall.Conn) {}
