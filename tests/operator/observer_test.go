package operator_test

import (
	"fmt"
	"net/netip"
	"slices"
)

// Observers run beside the machines through all procedures. They know nothing but the name of a
// service, which resolves to the machines that should serve.

const service = "kith.test"

func (o *operator) publishService() {
	var addrs []netip.Addr
	for _, m := range o.machines {
		addrs = append(addrs, m.addr)
	}
	o.network.SetName(service, addrs...)
}

// settleObservers starts the observers that are missing, and waits until all serve the same state as
// the machines, and the cluster knows no others.
func (o *operator) settleObservers() {
	for len(o.observers) < o.observerCount {
		m := o.newMachine()
		m.observer, m.join = true, fmt.Sprint(service, ":", messagePort+1000)
		o.observers = append(o.observers, m)
		o.start(m)
	}
	if len(o.observers) == 0 {
		return
	}

	o.await("the observers have settled", func() error {
		if err := o.compareReplicas(slices.Concat(o.machines[:1], o.observers)); err != nil {
			return err
		}

		_, status := o.leader()
		if status == nil {
			return errNoLeader
		}
		if len(status.Observers) != len(o.observers) {
			return fmt.Errorf("%v should be registered, and %v are", o.observers, status.Observers)
		}
		return nil
	})
}

// replaceObserver is what an autoscaler does: the next observer has another name and address.
func (o *operator) replaceObserver() bool {
	if len(o.observers) == 0 {
		return false
	}

	m := pick(o.dice, o.observers)
	o.disturb(m)
	o.hesitate()
	o.stopSomehow(m)
	o.observers = without(o.observers, m)
	o.expectService(slices.Concat(o.machines, o.observers)...)
	return true
}

// stopObservers ends them with the machines: after a restore they have to start again.
func (o *operator) stopObservers() {
	if len(o.observers) > 0 {
		o.halt(o.observers...)
		o.observers = nil
	}
}
