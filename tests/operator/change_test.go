package operator_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/peers"
)

// This file has the procedures that start, stop, add and remove machines.

func (o *operator) firstStart() {
	listed := o.size
	if o.source == byJoin {
		listed = 1
	}

	list := &peers.Peers{}
	for range listed {
		m := o.newMachine()
		o.machines = append(o.machines, m)
		list.Peers = append(list.Peers, o.newEntry(m))
	}

	if o.server != nil {
		o.server.list.Store(list)
	} else {
		for _, m := range o.machines {
			m.original = list
			o.writeFile(m, list)
		}
	}

	o.disturb()
	o.startOneByOne(o.machines)

	for founder := o.machines[0]; len(o.machines) < o.size; {
		o.addByJoin(o.newMachine(), founder)
		o.hesitate()
	}
}

// addByJoin starts a new machine with the addresses of members, with or without a peers file.
func (o *operator) addByJoin(m *machine, contacts ...*machine) {
	kind := o.dice.IntN(3)
	m.writePeers, m.expects = kind > 0, kind == 2
	if !m.writePeers {
		m.file = ""
	}
	o.setJoin(m, contacts)

	o.machines = append(o.machines, m)
	o.start(m)
}

// setJoin gives m one or two of the contacts.
func (o *operator) setJoin(m *machine, contacts []*machine) {
	contacts = shuffled(o.dice, contacts)
	contacts = contacts[:min(len(contacts), 1+o.dice.IntN(2))]
	o.journal.step("%s gets Join %v, WritePeers %v, Expect %v", m, contacts, m.writePeers, m.expects)

	var addrs []string
	for _, c := range contacts {
		addrs = append(addrs, c.controlAddr())
	}
	m.join = strings.Join(addrs, ",")
}

// addByEdit lists a new machine, in place of the named entries, and starts it with a copy of the list.
func (o *operator) addByEdit(m *machine, replaced ...string) {
	m.original = o.edit(listEdit{remove: replaced, put: []*peers.Peer{o.newEntry(m)}})
	o.writeFile(m, m.original)
	o.hesitate()

	o.machines = append(o.machines, m)
	o.start(m)
}

// addTogether lists n new machines in one edit, and starts them with copies of the list.
func (o *operator) addTogether(n int) (added []*machine) {
	var e listEdit
	for range n {
		m := o.newMachine()
		added, e.put = append(added, m), append(e.put, o.newEntry(m))
	}

	list := o.edit(e)
	for _, m := range added {
		m.original = list
		o.writeFile(m, list)
	}
	o.machines = append(o.machines, added...)
	o.start(added...)
	return added
}

// add starts a new machine. contacts are members.
func (o *operator) add(contacts []*machine) *machine {
	m := o.newMachine()
	o.disturb(m)
	if o.source == byJoin && !o.dice.oneIn(4) || o.source == byFile && o.dice.oneIn(3) {
		o.addByJoin(m, contacts...)
	} else {
		o.addByEdit(m)
	}
	return m
}

// grow adds one or two machines.
func (o *operator) grow() bool {
	members := slices.Clone(o.machines)
	count := min(1+o.dice.IntN(2), maxMachines-len(members))
	for range count {
		o.add(members)
	}
	return count > 0
}

// shrink takes machines out of service, one after the other.
func (o *operator) shrink() bool {
	count := min(1+o.dice.IntN(3), len(o.machines)-1)
	for _, m := range shuffled(o.dice, o.machines)[:count] {
		o.takeOut(m)
		o.awaitReady(o.machines...)
	}
	return count > 0
}

// rollOut replaces machines by new ones with other names, as an orchestrator does: it starts one,
// waits until that one is ready, and stops an old one.
func (o *operator) rollOut() bool {
	old := shuffled(o.dice, o.machines)
	if o.server != nil || o.dice.oneIn(3) {
		old = old[:min(len(old), 2)] // each edit on the server takes up to a minute
	}

	for _, m := range old {
		o.awaitReady(o.add(o.machines))
		o.takeOut(m)
	}
	return true
}

// replaceAll adds a new machine for each old one, drops the old ones from the list in one edit, and
// switches them all off as soon as the status allows it.
func (o *operator) replaceAll() bool {
	old := slices.Clone(o.machines)
	if 2*len(old) > maxMachines {
		return false
	}

	o.removeRetired()
	fresh := o.addTogether(len(old))
	o.settle()

	var e listEdit
	for _, m := range old {
		e.remove, m.join = append(e.remove, m.name), ""
	}
	o.disturb()
	o.edit(e)
	o.await("the old machines may go", func() error { return o.maySwitchOff(e, fresh) })

	o.halt(old...)
	for _, m := range old {
		o.switchOff(m)
	}
	o.retired = append(o.retired, old...)
	o.expectService(fresh...)
	return true
}

// maySwitchOff returns nil if the status of a machine that stays says that the machines which e
// removes may go, or if they are not members any more.
func (o *operator) maySwitchOff(e listEdit, staying []*machine) error {
	gone := 0
	for _, m := range staying {
		node := m.node()
		if node == nil {
			continue
		}

		s := node.Status()
		removed := func(member kith.ConsensusMember) bool { return slices.Contains(e.remove, member.Name) }
		text := fmt.Sprint(s.Findings, s.Notices)
		unnamed := func(member kith.ConsensusMember) bool { // the advice is only about the peers that most lists omit
			return removed(member) && !strings.Contains(text, "most lists omit "+member.Name+",")
		}
		if strings.Contains(text, "may be switched off") && !slices.ContainsFunc(s.Consensus.Members, unnamed) {
			return nil
		}
		if s.Consensus.Leader != "" && !slices.ContainsFunc(s.Consensus.Members, removed) {
			gone++
		}
	}
	if gone == len(staying) {
		return nil
	}

	if o.zones != "" { // the spread may forbid the swap
		o.endWaits()
	}
	if o.readList() == nil {
		for _, name := range e.remove {
			o.removeAgain(name)
		}
	}
	return fmt.Errorf("no status says that %v may go", e.remove)
}

// takeOut stops a machine for good: with kith peers remove, with Retire, or with a plain stop that
// leaves its entry in the list.
func (o *operator) takeOut(m *machine) {
	o.must(o.try(patience, o.readList))
	m.join = ""
	method := pick(o.dice, []string{"remove", "retire", "stop", "stop"})

	if o.disturbed {
		o.settle()
	}
	if o.mustRemoveEntries() {
		o.removeRetired()
		if method == "stop" || o.disturbed || o.mustAwaitHandover() {
			method = "remove"
		}
	}
	o.disturb(m)

	switch method {
	case "remove":
		o.remove(m.name)
		if o.mustAwaitHandover() {
			o.await(m.name+" has handed over", func() error { return o.leadsWithout(m) })
		}
		o.stop(m)
	case "retire":
		o.journal.step("retire %s", m)
		if o.stopWith(m, retire) {
			o.removed = append(o.removed, m.name)
		} else if !o.disturbed {
			o.t.Fatalf("unavailable: %s cannot retire from a healthy cluster", m)
		}
	case "stop":
		o.stop(m)
	}

	o.switchOff(m)
	o.retired = append(o.retired, m)
	o.expectService(o.machines...)

	// After a fault the machine may still have its vote, and the operator does not wait ten minutes.
	slow := o.disturbed && o.replaceAfter == kith.DefaultReplaceAfter
	if method == "retire" && o.server != nil || method != "remove" && slow {
		o.remove(m.name)
	}
	if o.disturbed {
		o.settle()
	}
}

// leadsWithout returns nil if there is a leader for which m is not a member.
func (o *operator) leadsWithout(m *machine) error {
	_, status := o.leader()
	if status == nil {
		return errNoLeader
	}
	if slices.ContainsFunc(status.Members, func(s kith.ConsensusMember) bool { return s.Name == m.name }) {
		return fmt.Errorf("%s is a member", m)
	}
	return nil
}

// replace is kith peers replace, after a machine is lost.
func (o *operator) replace() bool {
	lost := o.expendable(1)
	if len(lost) == 0 {
		return false
	}

	o.halt(lost...)
	o.switchOff(lost[0])
	o.hesitate()

	m := o.newMachine()
	o.disturb(m)
	o.addByEdit(m, lost[0].name)
	return true
}

// rollingRestart is an upgrade.
func (o *operator) rollingRestart() bool {
	for _, m := range shuffled(o.dice, o.machines) {
		if leader, _ := o.leader(); leader == m && len(o.voters) > 1 && o.dice.oneIn(2) {
			err := o.ask(m, func(ctx context.Context, node *kith.Node) error { return node.TransferLeader(ctx, "") })
			o.journal.step("transfer leadership from %s: %v", m, err)
		}
		if o.dice.oneIn(2) {
			o.disturb(m)
		}

		o.stop(m)
		if len(o.machines) >= 3 {
			o.expectService(without(o.machines, m)...)
		}
		o.start(m)
		o.awaitReady(m)
	}
	return true
}

// outage stops any number of machines, maybe for longer than ReplaceAfter. They keep their disks.
func (o *operator) outage() bool {
	down := shuffled(o.dice, o.machines)[:1+o.dice.IntN(len(o.machines))]
	for _, m := range down {
		o.stopSomehow(m)
	}
	o.wait(o.dice.upTo(15 * time.Second))

	o.disturb(down...)
	for _, m := range shuffled(o.dice, down) {
		o.start(m)
		o.hesitate()
	}
	return true
}

// renameOrMove gives a machine another name or address. It keeps its state directory.
func (o *operator) renameOrMove() bool {
	m := pick(o.dice, o.machines)
	if m.readFile() == nil || slices.ContainsFunc(o.movable(), o.recordsAddresses) && !o.dice.oneIn(3) {
		return o.changeAddresses()
	}

	o.disturb(m)
	o.stopSomehow(m)

	e := listEdit{put: []*peers.Peer{entry(o.list, m.name).Clone()}}
	if o.dice.oneIn(2) {
		name, _ := o.newIdentity()
		o.journal.step("rename %s to %s", m, name)
		e.remove, e.put[0].Name, m.name = []string{m.name}, name, name
	} else {
		o.relocate(m)
		m.place(e.put[0])
	}
	m.copy = nil

	if o.server != nil {
		o.edit(e)
	} else {
		o.removed = append(o.removed, e.remove...)
		o.writeFile(m, e.of(m.readFile()))
		if m.original != nil {
			m.original = e.of(m.original)
		}
		if o.dice.oneIn(2) {
			o.deploy(e, e.of(o.intended()))
		} else if len(o.machines) > len(o.voters) { // it may return without a vote
			o.played, o.playFailed = append(o.played, e), true
		}
	}

	o.hesitate()
	o.start(m)
	return true
}

// moveAll moves all machines to other addresses at once.
func (o *operator) moveAll() bool {
	if slices.ContainsFunc(o.machines, func(m *machine) bool { return m.readFile() == nil }) {
		return false
	}
	o.stopAll()

	var all listEdit
	for _, m := range o.machines {
		o.relocate(m)
		all.put = append(all.put, m.place(entry(o.list, m.name).Clone()))
	}

	if o.server != nil {
		o.edit(all)
	} else {
		o.journal.step("copy a list to all machines: %v", all)
		for _, m := range o.machines {
			m.original = all.of(o.list)
			o.writeFile(m, m.original)
		}
		o.playFailed = false
	}

	o.disturb()
	o.startOneByOne(o.machines)
	return true
}

// retiredReturns switches a machine on that was taken out of service. It is a member again if it is
// still listed. Otherwise it must have no effect.
func (o *operator) retiredReturns() bool {
	if len(o.retired) == 0 || len(o.machines) >= maxMachines {
		return false
	}
	m := pick(o.dice, o.retired)
	o.retired = without(o.retired, m)

	o.start(m)
	o.wait(5 * time.Second)
	o.await("there is a leader", o.readList)

	if entry(o.list, m.name) != nil {
		o.machines = append(o.machines, m)
		o.disturb(m)
		return true
	}
	if o.serves(m) == nil {
		o.t.Fatalf("removed node serves: %s", m)
	}
	o.stopSomehow(m)
	return true
}

// awaitForgotten waits until ForgetAfter has removed the entries of retired machines.
func (o *operator) awaitForgotten() bool {
	if o.forgetAfter == 0 || len(o.list.Peers) == len(o.machines) {
		return false
	}

	o.journal.step("wait for ForgetAfter")
	o.disturb()
	o.await("only machines that run are listed", func() error {
		if err := o.readList(); err != nil || len(o.list.Peers) == len(o.machines) {
			return err
		}
		return fmt.Errorf("the list is %v", names(o.list))
	})
	return true
}
