//go:build !linux

package sockowner

import (
	"errors"
	"net/netip"
)

// Supported reports whether this system says who owns a socket.
const Supported = false

func find(socketID) (socket, error) { return socket{}, errors.ErrUnsupported }

func findSenders(netip.AddrPort) ([]socket, error) { return nil, nil }
