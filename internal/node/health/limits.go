package health

import "github.com/kith-go/kith/internal/base/phrase"

var (
	// More than 80 % of the sessions are open.
	sessionsLow = kind{"sessions-low", warning, aboutNodes, 0}
	// A lock or group has more than 80 % of the slots that it can have.
	slotsLow = kind{"slots-low", warning, aboutNodes, 0}
	// The cluster has more than 80 % of the observers that it can have.
	observersLow = kind{"observers-low", warning, aboutNodes, 0}
)

// Counts are the numbers in the replicated state that have a limit.
type Counts struct {
	Sessions, Observers Count

	// Slots counts the slots of the longest queue, whose kind is "lock" or "group".
	Slots                Count
	QueueKind, QueueName string
}

// Count is a number and its limit.
type Count struct{ Used, Limit int }

func (c Count) isHigh() bool { return c.Used*5 > c.Limit*4 }

// counts reports the numbers that have almost reached their limits.
func (d *diagnosis) counts(c Counts) {
	if n := c.Sessions; n.isHigh() {
		d.add(sessionsLow, "", "the cluster has %d of %d sessions, and clients get none at the limit", n.Used, n.Limit).
			remedy("look for a leak with `kith sessions`, or raise the limit with").run("kith limits sessions=VALUE")
	}

	if n := c.Slots; n.isHigh() {
		d.add(slotsLow, "", "the %s %q has %d of %d slots, and refuses more at the limit", c.QueueKind, c.QueueName, n.Used, n.Limit).
			remedy("list them with `kith explain %s`, or raise the limit with", phrase.Operands(c.QueueKind, c.QueueName)).
			run("kith limits queue_slots=VALUE")
	}

	if n := c.Observers; n.isHigh() {
		d.add(observersLow, "", "the cluster has %d of %d observers, and no other one starts at the limit", n.Used, n.Limit).
			remedy("leave room for roll-outs, and let further programs use package client")
	}
}
