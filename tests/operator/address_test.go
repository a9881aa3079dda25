package operator_test

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// Machines without a host name or a stated address are listed by the IP address that they have, as
// containers are. Their addresses change and are reused, and the operator edits no list for that.

// movable returns the machines whose address no file or setting states.
func (o *operator) movable() []*machine {
	return slices.DeleteFunc(slices.Clone(o.machines), func(m *machine) bool {
		return m.file != "" && !o.recordsAddresses(m) || m.hostName != ""
	})
}

// recordsAddresses reports whether m has a peers file that only records addresses.
func (o *operator) recordsAddresses(m *machine) bool {
	return m.file != "" && m.writePeers && m.join != "" && (o.expect > 0 || m.expects)
}

// changeAddresses stops machines, and gives them new addresses or those of each other. Some lose
// their disks, and sometimes the whole cluster is down.
func (o *operator) changeAddresses() bool {
	moving := shuffled(o.dice, o.movable())
	if len(moving) == 0 {
		return false
	}
	if o.dice.oneIn(2) {
		moving = moving[:1+o.dice.IntN(len(moving))]
	}
	down := moving
	if o.dice.oneIn(2) {
		down = o.machines
	}

	if o.expect > 0 && o.dice.oneIn(3) {
		o.halt(down...) // an orderly stop could move votes
		for _, m := range o.expendable(2) {
			if slices.Contains(moving, m) {
				o.journal.step("%s loses its disk", m)
				m.disk = memdisk.New()
			}
		}
	} else {
		for _, m := range down {
			o.stopSomehow(m)
		}
	}

	o.shuffleAddresses(moving)
	o.disturb(moving...)
	o.startInAnyOrder(down)
	return true
}

// shuffleAddresses gives each of these stopped machines a new address, or one that any of them had.
func (o *operator) shuffleAddresses(machines []*machine) {
	fresh := o.dice.IntN(len(machines) + 1)
	for _, m := range machines[:fresh] {
		o.relocate(m)
	}
	o.dice.Shuffle(len(machines), func(i, j int) { machines[i].addr, machines[j].addr = machines[j].addr, machines[i].addr })

	for _, m := range machines {
		o.journal.step("%s is at %v, with a file: %v", m, m.addr, m.file != "")
		m.copy = nil
	}
	o.joinByService()
}

// startInAnyOrder is startOneByOne, and some machines run for a long time before the next starts.
func (o *operator) startInAnyOrder(machines []*machine) {
	for _, m := range shuffled(o.dice, machines) {
		o.start(m)
		o.wait(o.dice.upTo(pick(o.dice, []time.Duration{10 * time.Millisecond, time.Second, 10 * time.Second})))
	}
}

// reuseAddress starts a new machine at the address of one that is lost, and removes the entry of that.
func (o *operator) reuseAddress() bool {
	lost := o.expendable(1)
	if len(lost) == 0 || o.hostNames {
		return false
	}
	o.joinByService()

	old, m := lost[0], o.newMachine()
	m.addr, m.file, m.join = old.addr, "", old.join
	o.halt(old)
	o.switchOff(old)
	o.all = without(o.all, old) // a partition has each address once

	o.machines = append(o.machines, m)
	o.disturb(m)
	o.start(m)
	o.hesitate()
	o.remove(old.name)
	return true
}

// takeAddress gives the address of a stopped machine to a new one. The stopped one returns elsewhere.
func (o *operator) takeAddress() bool {
	if len(o.movable()) == 0 || o.hostNames || len(o.machines) >= maxMachines {
		return false
	}
	o.joinByService()

	old, m := pick(o.dice, o.movable()), o.newMachine()
	m.addr, m.file, m.join = old.addr, "", old.join
	o.stopSomehow(old)
	o.relocate(old)

	o.machines = append(o.machines, m)
	o.disturb(old, m)
	o.startInAnyOrder([]*machine{old, m})
	return true
}

// retireAll stops all machines at once with --retire-on-stop, and starts them again.
func (o *operator) retireAll() bool {
	if slices.ContainsFunc(o.machines, func(m *machine) bool { return m.file != "" }) {
		return false
	}
	o.joinByService()

	o.journal.step("retire %v", o.machines)
	var nodes []*kith.Node
	for _, m := range o.machines {
		m.enabled, nodes = false, append(nodes, m.node())
	}
	_ = o.call(stopTimeout, func(ctx context.Context) error {
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, node := range nodes {
			wg.Go(func() { _ = retire(ctx, node) }) // the last ones have no majority
		}
		return nil
	})
	o.crash(kill, o.machines...)

	if o.dice.oneIn(2) {
		o.shuffleAddresses(o.movable())
	}
	o.startInAnyOrder(o.machines)
	return true
}
