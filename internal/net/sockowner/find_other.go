//go:build !linux

package sockowner

import "errors"

// Supported reports whether this system says who owns a socket.
const Supported = false

func find(socketID) (socket, error) { return socket{}, errors.ErrUnsupported }
