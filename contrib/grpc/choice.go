package kithgrpc

import (
	"slices"
	"time"

	"github.com/kith-go/kith/service"
)

// returnTime is how long the last instances are kept after they have disappeared.
const returnTime = 10 * time.Second

// choice has the addresses that a connection uses. The zero value has none.
type choice struct {
	addresses []string
	until     time.Time // when they expire; zero if they are listed
}

// next returns the choice after a current view. An outage of the cluster ends the sessions of all
// instances, so an empty view may only mean that no instance has registered again yet.
func (c choice) next(view service.View, now time.Time) choice {
	if len(view.Instances) > 0 {
		return choice{addresses: view.Addresses()}
	}

	c.addresses = slices.DeleteFunc(slices.Clone(c.addresses), func(address string) bool {
		return slices.ContainsFunc(view.Withdrawn, func(i service.Instance) bool { return i.Address == address })
	})
	if c.until.IsZero() {
		c.until = now.Add(returnTime)
	}

	if len(c.addresses) == 0 || !now.Before(c.until) {
		return choice{}
	}
	return c
}
