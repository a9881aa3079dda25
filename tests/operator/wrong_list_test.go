package operator_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/peers"
)

// This file has the procedures in which a list is valid and wrong, or late.

// expectNoLoss takes a lock on each machine but these. check fails the test if one of them was lost without a
// fault, or if a machine has had to become a new member.
func (o *operator) expectNoLoss(except ...*machine) (check func()) {
	locks, ids := make(map[*machine]*lock.Held), make(map[*machine]uint64)
	for _, m := range without(o.machines, except...) {
		o.await(m.name+" has a lock", func() error {
			return o.ask(m, func(ctx context.Context, node *kith.Node) (err error) {
				ids[m] = node.Status().Consensus.RaftID
				locks[m], err = node.Lock("of/" + m.name).Acquire(ctx)
				return err
			})
		})
	}

	return func() {
		o.settle()
		for m, held := range locks {
			if lost := context.Cause(held.Context()); !o.disturbed && (lost != nil || m.node().Status().Consensus.RaftID != ids[m]) {
				o.t.Fatalf("harm: a wrong list has cost %s its lock or its membership: %v", m, lost)
			}
			_ = o.call(callTimeout, held.Release) // a fault may have ended it
		}
	}
}

// partOf returns the entries of these machines.
func partOf(list *peers.Peers, machines ...*machine) *peers.Peers {
	part := new(peers.Peers)
	for _, m := range machines {
		part.Peers = append(part.Peers, entry(list, m.name).Clone())
	}
	return part
}

// wrongAnswers lets the server send a partial or a stale list: once, or in turns with the right one.
func (o *operator) wrongAnswers() bool {
	if o.server == nil || len(o.machines) < 2 {
		return false
	}

	wrong := partOf(o.list, shuffled(o.dice, o.machines)[:1+o.dice.IntN(len(o.machines)-1)]...)
	if len(o.server.former) > 0 && o.dice.oneIn(2) {
		wrong = pick(o.dice, o.server.former)
	}
	count := pick(o.dice, []int{1, 1, 3 * len(o.machines)})

	check := o.expectNoLoss()
	o.journal.step("every other one of the next answers, %d in all, has the list %v", count, names(wrong))
	o.server.misanswer(wrong, count)
	for left := count; left > 0; left = o.server.wrongLeft() {
		o.await("a node asks the server", func() error {
			if o.server.wrongLeft() == left {
				return fmt.Errorf("%d wrong answers are left", left)
			}
			return nil
		})
		if left == count {
			o.disturb()
		}
	}

	o.wait(syncInterval / 3)
	check()
	return true
}

// limitedPlay renders the file of one machine with only that machine, and corrects it later.
func (o *operator) limitedPlay() bool {
	m := pick(o.dice, o.machines)
	file := m.readFile()
	if o.server != nil || len(o.voters) < 3 || file == nil || !file.Diff(o.list).Empty() {
		return false
	}

	check := o.expectNoLoss()
	o.journal.step("the file on %s has only that machine", m)
	right := o.swapFile(m, partOf(file, m))
	o.disturb(m)
	o.wait(5*time.Second + o.dice.upTo(10*time.Second))

	aboutList := func(f kithtype.Finding) bool { return f.Code == "peers-list-differs" || f.Code == "peer-removal-held" }
	if !o.disturbed && !slices.ContainsFunc(m.node().Status().Findings, aboutList) {
		o.t.Fatalf("silent: %s does not report its list", m)
	}
	o.journal.step("the file on %s is as before", m)
	o.swapFile(m, right)
	check()
	return true
}

// oldFileAtBoot reboots a machine whose boot script writes the file of its first day again.
func (o *operator) oldFileAtBoot() bool {
	m := pick(o.dice, o.machines)
	if m.readFile() == nil || m.original == nil || m.original.Diff(o.list).Empty() || len(o.voters) < 3 {
		return false
	}

	check := o.expectNoLoss(m)
	o.stop(m)
	o.journal.step("%s boots with the list %v", m, names(m.original))
	o.writeOldFile(m, m.original)
	o.disturb(m)
	o.start(m)

	o.awaitReady(m)
	o.wait(5 * time.Second)
	check()
	return true
}

// listOfReadyNodes is a rolling restart under a tool that lists only the machines which are ready.
func (o *operator) listOfReadyNodes() bool {
	if len(o.machines) < 3 || len(o.list.Peers) > len(o.machines) || o.server == nil && len(o.withFiles(o.machines)) < len(o.machines) {
		return false
	}

	all := o.list.Clone()
	render := func(ready []*machine) {
		o.journal.step("the tool lists %v", ready)
		if o.server != nil {
			o.server.list.Store(partOf(all, ready...))
			return
		}
		for _, m := range o.machines {
			o.swapFile(m, partOf(all, ready...))
		}
	}

	for _, m := range shuffled(o.dice, o.machines)[:2] {
		o.disturb(m)
		o.stopSomehow(m)
		render(without(o.machines, m))
		o.wait(o.dice.upTo(8 * time.Second))

		o.start(m)
		o.awaitReady(m)
		render(o.machines)
	}
	return true
}

// lateFile restarts machines before their files are delivered.
func (o *operator) lateFile() bool {
	late := shuffled(o.dice, o.machines)[:1+o.dice.IntN(len(o.machines))]
	late = slices.DeleteFunc(late, func(m *machine) bool { return m.readFile() == nil || m.join != "" })
	if len(late) == 0 {
		return false
	}

	files := make(map[*machine]*peers.Peers)
	for _, m := range late {
		o.stopSomehow(m)
		files[m] = m.readFile()
		o.writeFile(m, nil)
	}

	o.journal.step("%v have no file", late)
	o.disturb(late...)
	o.start(late...)
	o.awaitReady(o.machines...)

	for m, file := range files {
		o.writeFile(m, file)
	}
	return true
}
