package sockerr

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// equivalents returns the errors that Windows reports instead of a number of package syscall.
// Overlapped operations can fail with the general codes as well as with Winsock's.
func equivalents(number syscall.Errno) []syscall.Errno {
	switch number {
	case syscall.EADDRINUSE:
		return []syscall.Errno{windows.WSAEADDRINUSE}
	case syscall.EADDRNOTAVAIL:
		return []syscall.Errno{windows.WSAEADDRNOTAVAIL}
	case syscall.ECONNREFUSED:
		return []syscall.Errno{windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED}
	case syscall.ECONNRESET:
		return []syscall.Errno{windows.WSAECONNRESET, windows.ERROR_NETNAME_DELETED}
	case syscall.EPIPE:
		return []syscall.Errno{windows.WSAECONNABORTED, windows.WSAESHUTDOWN, windows.ERROR_BROKEN_PIPE, windows.ERROR_NO_DATA}
	case syscall.ETIMEDOUT:
		return []syscall.Errno{windows.WSAETIMEDOUT, windows.WSAENETRESET, windows.ERROR_SEM_TIMEOUT}
	case syscall.EHOSTUNREACH:
		return []syscall.Errno{windows.WSAEHOSTUNREACH, windows.ERROR_HOST_UNREACHABLE}
	case syscall.ENETUNREACH:
		return []syscall.Errno{windows.WSAENETUNREACH, windows.ERROR_NETWORK_UNREACHABLE}
	case syscall.EMFILE:
		return []syscall.Errno{windows.WSAEMFILE}
	case syscall.ENOBUFS:
		return []syscall.Errno{windows.WSAENOBUFS}
	case syscall.ENOMEM:
		return []syscall.Errno{windows.ERROR_NOT_ENOUGH_MEMORY}
	}
	return nil
}
