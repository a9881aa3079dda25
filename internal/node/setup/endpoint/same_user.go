package endpoint

import (
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/sockowner"
)

// SameUser reports whether the node serves only its own user and root.
func (e *Endpoint) SameUser() bool { return e.cfg.sameUser() }

// sameUser is Endpoint.SameUser. The networks of kithtest have no sockets of the kernel.
func (c *Config) sameUser() bool {
	network := c.Network
	if wrapper, ok := network.(*link.Resolving); ok {
		network = wrapper.Network
	}

	_, inMemory := network.(interface{ InMemory() })
	return sockowner.Supported && c.Key.IsZero() && !c.Insecure && !inMemory && !c.Host.Simulated
}
