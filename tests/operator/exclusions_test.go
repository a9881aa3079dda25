package operator_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/peers"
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

// isCounted reports whether the leader has counted the files that followed the last command about these
// entries.
//
// Exclusion 6: lists that change and change back between two counts have not changed. So files do not take
// back a command until the count has it.
func (o *operator) isCounted(e listEdit) bool {
	commanded := slices.DeleteFunc(e.names(), func(name string) bool { return !slices.Contains(o.commanded, name) })
	leader, _ := o.leader()
	if len(commanded) == 0 || leader == nil {
		return len(commanded) == 0
	}

	var count state.ListCount
	err := o.ask(leader, func(ctx context.Context, node *kith.Node) error {
		stored, err := node.KV().Get(ctx, state.ListPrefix+"count")
		if err != nil {
			return err
		}
		return json.Unmarshal(stored.Value, &count)
	})
	return err == nil && len(count.Commanded) == 0 && !slices.ContainsFunc(commanded, func(name string) bool {
		return (count.Counted[name] != "") != (entry(o.list, name) != nil)
	})
}

// loseLists notes the removals that no machine's file has any more.
//
// Exclusion 7: outdated files can undo a removal or a rename if no member that has had it remains, or if the
// files that had it go back. The operator then corrects the files, and repeats the removal.
func (o *operator) loseLists() {
	for _, name := range o.removed {
		if !slices.ContainsFunc(o.withFiles(o.machines), func(m *machine) bool { return entry(m.readFile(), name) == nil }) {
			o.mayReturn[name] = true
		}
	}
}

// writeOldFile gives a machine a file of an earlier day, or none.
//
// Part of exclusion 7: that is an edit like any other. It excuses only the removals that precede it.
func (o *operator) writeOldFile(m *machine, list *peers.Peers) {
	o.writeFile(m, list)
	o.loseLists()
	for _, name := range o.removed {
		if entry(list, name) != nil {
			o.mayReturn[name] = true
		}
	}
}

// filesKeep reports whether at least half of the remaining voters have an entry in their files.
func (o *operator) filesKeep(name string) bool {
	voters, _ := o.votersWithFiles()
	listing := slices.DeleteFunc(slices.Clone(voters), func(m *machine) bool { return entry(m.readFile(), name) == nil })
	return len(listing) > 0 && 2*len(listing) >= len(voters)
}

// votersWithFiles returns the machines that vote and have a file, and how many voters are not in service.
func (o *operator) votersWithFiles() (voters []*machine, lost int) {
	_, status := o.leader()
	if status == nil {
		return nil, 0
	}

	for _, member := range status.Members {
		switch i := slices.IndexFunc(o.machines, func(m *machine) bool { return m.name == member.Name }); {
		case !member.Voter:
		case i < 0:
			lost++
		case o.machines[i].readFile() != nil:
			voters = append(voters, o.machines[i])
		}
	}
	return voters, lost
}

// lacksMajority reports whether an edit is in the files of at most half of the voters.
//
// Exclusion 8: such an edit need not apply, so the operator runs the play again. A lost voter keeps its seat
// until ReplaceAfter has passed.
func (o *operator) lacksMajority(e listEdit) bool {
	voters, lost := o.votersWithFiles()
	edited := slices.DeleteFunc(slices.Clone(voters), func(m *machine) bool { return !e.sameEntries(m.readFile(), e.of(m.readFile())) })
	return 2*len(edited) <= len(voters)+lost
}

// updateListOfFirst gives the machine that starts a cluster again the current list, if neither its file nor
// the restored list has a machine without Join.
//
// Part of exclusion 8: the only voter knows nothing of that machine. And part of exclusion 7: its file and a
// backup can bring removed entries back.
func (o *operator) updateListOfFirst(first *machine, restored []*statepb.Peer) {
	file := first.readFile()
	known := file.Sorted()
	for _, stored := range restored {
		p := new(peers.Peer)
		o.must(json.Unmarshal(stored.GetEntry(), p))
		known = append(known, p)
	}
	for _, name := range o.removed {
		o.mayReturn[name] = true
	}

	unknown := func(m *machine) bool {
		return m.join == "" && !slices.ContainsFunc(known, func(p *peers.Peer) bool { return p.Name == m.name && p.ControlEndpoint() == m.controlAddr() })
	}
	if o.server == nil && file != nil && slices.ContainsFunc(o.machines, unknown) {
		o.journal.step("copy the list %v to %s", names(o.list), first)
		o.writeFile(first, o.list)
	}
}
