package operator_test

import (
	"fmt"
	"slices"

	"github.com/kith-go/kith"
)

// This file has every situation that the test avoids. Each is a limit of a promise in the manual. If a
// seed fails on something else that an operator can do, fix kith: do not add it here.

// With WritePeers, a plain editor's save can coincide with the node's own write and be lost. So the
// operator edits the files of running nodes under the lock that kith peers takes; see lockFile.

// Part of exclusion 1: two faults of disks are not mixed with others, because a restart would then
// lose a second disk. They are a damaged snapshot on the leader, and a failed fsync on all machines.

// expendable returns up to n random machines that may lose their state at the same time.
//
// Exclusion 1: a majority of the voters keeps its disks. A disk counts as lost until its node is a
// member again. Beyond that, the operator recovers or restores, and later writes may be lost.
func (o *operator) expendable(n int) []*machine {
	var chosen []*machine
	spare := len(o.voters) / 2
	for _, m := range shuffled(o.dice, o.machines) {
		if slices.Contains(o.voters, m) {
			if spare == 0 {
				continue
			}
			spare--
		}
		chosen = append(chosen, m)
	}
	return chosen[:min(n, len(chosen))]
}

// mayKeepFormerMember reports whether one machine may keep its state after a restore or recovery.
//
// Part of exclusion 1: a majority of the former voters must not return, or there are two clusters.
func (o *operator) mayKeepFormerMember() bool {
	return len(o.voters) >= 3
}

// mayFormSecondCluster reports whether these machines, which have no state, must start without
// faults.
//
// Exclusion 2: without NoBootstrap, empty machines whose outdated files name only each other form a
// second cluster if no member can reach them.
func (o *operator) mayFormSecondCluster(empty []*machine) bool {
	if o.noBootstrap {
		return false
	}
	return slices.ContainsFunc(empty, func(m *machine) bool {
		listed := names(m.readFile())
		if len(listed) == 0 {
			return false
		}
		for _, e := range empty {
			listed = without(listed, e.name)
		}
		return len(listed) == 0
	})
}

// prepareLossOfAllDisks ends the faults for this procedure.
//
// Part of exclusion 2: the observers, which have no disks, must run and reach the empty machines.
func (o *operator) prepareLossOfAllDisks() { o.disturbed = false }

// mustRemoveEntries reports whether the next machine that is taken out of service must leave the
// list, too.
//
// Exclusion 3: three voters never become one by themselves. To go below three machines, remove the
// entries of all others. The same goes for the only voter if a fault may prevent its hand-over.
func (o *operator) mustRemoveEntries() bool {
	return len(o.machines) == 3 || o.mustAwaitHandover()
}

// mustAwaitHandover reports whether a machine that was removed must run until it is not a member.
//
// Part of exclusion 1: the only voter is a majority until another machine has its vote, which a
// fault or a slow disk can delay beyond the end of Leave.
func (o *operator) mustAwaitHandover() bool {
	return len(o.machines) == 2 && (o.disturbed || o.sync > 0)
}

// mayCopyDisk and prepareRollBack keep a disk that is rolled back from deciding anything.
//
// Exclusion 4: such a disk has forgotten votes and writes. That is harmless only if its node was not
// the only voter in the copy, and if the others have a leader when it starts, and keep it.
func (o *operator) mayCopyDisk(m *machine) bool {
	return len(o.voters) > 1 || o.voters[0] != m
}

func (o *operator) prepareRollBack(others []*machine) {
	o.disturbed = false
	o.await("the others serve", func() error { return o.serves(others...) })
}

// joinByService gives the machines that have joined the name of the service, for their next start.
//
// Exclusion 5: members find each other only if Join leads to one of them.
func (o *operator) joinByService() {
	for _, m := range o.machines {
		if m.join != "" {
			m.join = fmt.Sprint(service, ":", messagePort+1000)
		}
	}
}

// isCounted reports whether the leader has had time to count the files that followed the last command
// about these entries.
//
// Exclusion 6: lists that change and change back between two counts have not changed.
func (o *operator) isCounted(e listEdit) bool {
	return !slices.ContainsFunc(e.names(), func(name string) bool { return slices.Contains(o.commanded, name) })
}

// filesKeep reports whether at least half of the remaining voters have an entry in their files. No
// majority then omits that entry.
//
// Exclusion 7: the cluster follows outdated files if they become the majority. That costs no running
// node its place, but the operator must correct the files, and remove the entries that have returned.
// A former name can return, too.
func (o *operator) filesKeep(name string) bool {
	_, status := o.leader()
	if status == nil {
		return false
	}

	seats, listing := 0, 0
	for _, m := range o.withFiles(o.machines) {
		if slices.ContainsFunc(status.Members, func(s kith.ConsensusMember) bool { return s.Name == m.name && s.Voter }) {
			if seats++; entry(m.readFile(), name) != nil {
				listing++
			}
		}
	}
	return listing > 0 && 2*listing >= seats
}

// mayDeployTo reports whether a new list on these machines alone takes effect within the operator's
// patience.
//
// Exclusion 8: a change needs the lists of most voters, and a lost voter keeps its seat until
// ReplaceAfter has passed.
func (o *operator) mayDeployTo(machines []*machine) bool {
	voters := o.withFiles(o.voters)
	outdated := without(voters, machines...)
	return o.replaceAfter != kith.DefaultReplaceAfter || 2*len(outdated) < len(voters)
}

// mayLackVote reports whether a machine that stops may be a spare one when it returns.
//
// Part of exclusion 8: a node with a new name or address needs its entry in one voter's list.
func (o *operator) mayLackVote() bool { return len(o.machines) > len(o.voters) }

// updateListOfFirst gives the machine that starts a cluster again the current list, if a machine
// without Join is missing from its file.
//
// Part of exclusion 8: that machine is the only voter, so its list alone is the majority.
func (o *operator) updateListOfFirst(first *machine) {
	file := first.readFile()
	missing := func(m *machine) bool { return m.join == "" && entry(file, m.name) == nil }
	if o.server == nil && file != nil && slices.ContainsFunc(o.machines, missing) {
		o.journal.step("copy the list %v to %s", names(o.list), first)
		o.writeFile(first, o.list)
	}
}
