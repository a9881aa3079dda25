package operator_test

import (
	"slices"
	"time"

	"github.com/kith-go/kith/peers"
)

// A play copies the peers file to one machine after the other, as a configuration tool does. It can fail
// at any of them.

// replayAfter is how long the operator waits for an edit before looking for a play that has failed.
const replayAfter = 15 * time.Second

// deploy runs a play that gives the machines with a file a list with this edit. It may skip one machine,
// or stop at any.
func (o *operator) deploy(e listEdit, list *peers.Peers) {
	machines := shuffled(o.dice, o.withFiles(o.machines))
	reached := len(machines)
	if reached > 0 {
		reached = pick(o.dice, []int{reached, reached - 1, o.dice.IntN(reached), reached / 2})
	}

	o.copyList(list, machines[:reached])
	o.playFailed = reached < len(machines)
	o.played = append(o.played, e)
}

func (o *operator) copyList(list *peers.Peers, machines []*machine) {
	o.journal.step("copy the list %v to %v", names(list), machines)
	for _, m := range machines {
		o.swapFile(m, list)
	}
}

// playAgain gives all machines the list that the operator wants.
func (o *operator) playAgain() {
	_ = o.readList() // without a leader, the last one serves
	list := o.intended()
	for _, e := range o.played {
		list = e.of(list)
	}
	o.copyList(listEdit{remove: o.removed}.of(list), o.withFiles(o.machines))
	o.playFailed = false
}

// repairPlay runs the play again if an edit of this procedure needs that. It first fails the test if the
// outdated files have undone a removal, which the play would hide.
func (o *operator) repairPlay() {
	if !o.playFailed || !slices.ContainsFunc(o.played, o.lacksMajority) {
		return
	}

	if o.readList() == nil {
		for _, name := range o.gone {
			if entry(o.list, name) != nil && !o.mayReturn[name] {
				o.t.Fatalf("undone: %s was removed, and outdated files have listed it again", name)
			}
		}
	}
	o.playAgain()
}

// afterFailedPlay is what happens to a settled cluster in which some files are outdated: nothing, a deploy,
// a reboot, or the same play again. None of that may change the list.
func (o *operator) afterFailedPlay() {
	if !o.playFailed {
		return
	}

	before := o.list
	switch o.dice.IntN(4) {
	case 0:
		return
	case 1:
		o.journal.step("deploy while files are outdated")
		o.rollingRestart()
	case 2:
		m := pick(o.dice, o.machines)
		o.stopSomehow(m)
		o.wait(o.dice.upTo(12 * time.Second))
		o.start(m)
	case 3:
		o.playAgain()
	}

	o.settle()
	for _, p := range before.Diff(o.list).Added {
		if !o.mayReturn[p.Name] {
			o.t.Fatalf("undone: %s is listed again, although no file has changed", p.Name)
		}
	}
}
