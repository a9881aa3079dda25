package operator_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/recovery"
	"github.com/kith-go/kith/internal/testutil/disktest"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// This file has the procedures that begin a new cluster with the state of the former one. They make
// the calls of kith restore and kith recover.

type backup struct {
	data     []byte
	receipts []string // that were acknowledged before it began
}

func (o *operator) backUp() bool {
	m := pick(o.dice, o.machines)
	o.journal.step("back up on %s", m)
	o.disturb(m)

	o.await("there is a backup", func() error {
		receipts := o.cluster.receiptsSoFar()
		var file bytes.Buffer
		err := o.ask(m, func(ctx context.Context, node *kith.Node) error { return node.Backup(ctx, &file) })
		if err == nil {
			o.backup = &backup{file.Bytes(), receipts}
		}
		return err
	})
	return true
}

// restore returns to the latest backup, which may be of other machines.
func (o *operator) restore() bool {
	if o.backup == nil {
		o.backUp()
		o.settle()
	}
	o.stopAll()

	first := pick(o.dice, o.machines)
	if o.server == nil && (first.readFile() == nil || o.dice.oneIn(2)) {
		o.writeFile(first, o.list)
	}
	o.journal.step("restore the backup on %s, with the list %v", first, names(first.readFile()))

	b, err := recovery.Open(bytes.NewReader(o.backup.data), int64(len(o.backup.data)))
	o.must(err)
	path, err := os.MkdirTemp(o.dir, "restore")
	o.must(err)
	dir, err := b.CreateDirectory(path, first.name)
	o.must(err)

	o.startCluster(first, dir, o.backup.receipts)
	return true
}

// majorityLost destroys the disks of a majority of the voters, and recovers from what is left.
func (o *operator) majorityLost() bool {
	lost := shuffled(o.dice, o.voters)[:len(o.voters)/2+1]
	left := without(o.machines, lost...)
	if len(left) == 0 {
		return false
	}

	// Later writes may be on the lost disks only.
	receipts := o.cluster.receiptsSoFar()
	o.await("all machines have the writes", func() error { return o.serves(o.machines...) })
	o.wait(tick + 2*o.sync) // a node serves a write before its own disk has it

	o.halt(lost...)
	for _, m := range lost {
		o.reinstall(m, left)
	}

	// The operator may try the new machines first. They must not serve.
	if o.dice.oneIn(2) {
		o.startEmpty(lost)
		o.wait(o.dice.upTo(8 * time.Second))
		o.endFaults()

		// The survivors stop first: the others must remember that a cluster exists.
		if o.dice.oneIn(2) {
			o.wait(5 * time.Second)
			for _, m := range left {
				o.stop(m)
			}
			o.hesitate()
		}
	}

	o.stopAll()
	o.recover(left, receipts)
	return true
}

// recover runs kith recover on the candidates, and continues on the one that has most.
func (o *operator) recover(candidates []*machine, receipts []string) {
	dirs := make(map[*machine]*recovery.Directory)
	var readable []*machine
	var refusals []error
	for _, m := range candidates {
		dir, err := recovery.OpenDirectory(o.exportState(m))
		if err != nil {
			o.journal.step("kith recover refuses %s: %v", m, err)
			refusals = append(refusals, fmt.Errorf("%s: %w", m, err))
			continue
		}
		o.journal.step("kith recover on %s: term %d, index %d", m, dir.State.Term(), dir.State.Index())
		dirs[m], readable = dir, append(readable, m)
	}
	if len(readable) == 0 {
		o.t.Fatalf("recover refused: %v", errors.Join(refusals...))
	}

	best := slices.MaxFunc(readable, func(a, b *machine) int {
		x, y := dirs[a].State, dirs[b].State
		return cmp.Or(cmp.Compare(x.Term(), y.Term()), cmp.Compare(x.Index(), y.Index()))
	})
	for _, m := range without(readable, best) {
		o.must(dirs[m].Close())
	}

	o.journal.step("recover from %s", best)
	o.startCluster(best, dirs[best], receipts)
}

// startCluster makes first the first member of a new cluster, and lets the other machines join with
// empty state directories.
func (o *operator) startCluster(first *machine, dir *recovery.Directory, receipts []string) {
	_, err := dir.StartCluster(time.Now())
	o.must(errors.Join(err, dir.Close()))
	first.disk = memdisk.New()
	o.must(disktest.Import(first.disk.Mount(), first.dir, dir.Path))
	o.beginCluster(receipts)

	others := without(o.machines, first)
	var overlooked []*machine
	if o.mayKeepFormerMember() && o.dice.oneIn(3) {
		overlooked = []*machine{pick(o.dice, others)}
		others = without(others, overlooked...)
	}

	for _, m := range others {
		o.wipe(m, []*machine{first})
	}
	o.updateListOfFirst(first, dir.State.Cluster().GetPeers())
	o.start(first)
	for _, m := range overlooked {
		if m.join != "" {
			o.setJoin(m, []*machine{first})
		}
	}
	o.startEmpty(slices.Concat(others, overlooked))

	// A machine that was overlooked belongs to the former cluster until its directory is removed.
	for _, m := range overlooked {
		o.journal.step("the state directory of %s was not removed", m)
		o.wait(o.dice.upTo(8 * time.Second))
		o.endFaults()
		o.stopSomehow(m)
		o.wipe(m, []*machine{first})
		o.startEmpty(overlooked)
	}
}
