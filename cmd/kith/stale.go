package main

import (
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/phrase"
)

// notingOutages returns a client whose watches and waits survive periods without a current agent.
// It prints a note when such an outage begins and ends.
func (a *app) notingOutages(c *client.Client) *client.Client {
	return c.OnStale(func(err error) {
		if err != nil {
			a.note("kith: %s; changes may be missing until an agent is current", phrase.Error(err))
		} else {
			a.note("the agent at %s is current", c.URL())
		}
	})
}
