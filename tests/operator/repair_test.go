package operator_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/peers"
)

// This file has the procedures in which machines lose their state, or a part of it.

// rebuild installs machines anew: an empty disk, and the file that they had at first.
func (o *operator) rebuild() bool {
	lost := o.expendable(1 + o.dice.IntN(2))
	if len(lost) == 0 {
		return false
	}

	if len(lost) == 1 {
		o.stopSomehow(lost[0])
	} else {
		o.halt(lost...)
	}
	for _, m := range lost {
		o.reinstall(m, without(o.machines, lost...))
	}
	o.startEmpty(lost)
	return true
}

// wipe empties the state directory of a stopped machine. contacts are for one that has no file.
func (o *operator) wipe(m *machine, contacts []*machine) {
	o.journal.step("empty the disk of %s; its file has %v", m, names(m.readFile()))
	m.disk, m.copy = memdisk.New(), nil
	if o.server == nil && m.readFile() == nil {
		o.setJoin(m, contacts)
	}
}

// reinstall is wipe, and also puts the original file back.
func (o *operator) reinstall(m *machine, contacts []*machine) {
	o.writeOldFile(m, m.original)
	o.wipe(m, contacts)
}

// startEmpty starts machines that have no state.
func (o *operator) startEmpty(machines []*machine) {
	if o.mayFormSecondCluster(machines) {
		o.disturbed = false
	}

	o.hesitate()
	o.disturb(machines...)
	o.startOneByOne(machines)
}

// damagedFile flips a bit in the log, a snapshot or the identity of a stopped node, or removes that.
func (o *operator) damagedFile() bool {
	lost := o.expendable(1)
	if len(lost) == 0 {
		return false
	}
	m := lost[0]
	o.stopSomehow(m)

	part := pick(o.dice, []string{"log", "snapshots", "identity.json"})
	if o.dice.oneIn(4) {
		o.removeFiles(m, part)
	} else {
		o.flipBit(m, part)
	}

	o.disturb(m)
	o.start(m)
	return true
}

// damagedSnapshotOnLeader damages the snapshot of a leader that runs, and rebuilds another machine,
// which needs it.
func (o *operator) damagedSnapshotOnLeader() bool {
	leader, status := o.leader()
	if leader == nil || status.SnapshotIndex == 0 || len(o.voters) < 3 {
		return false
	}
	o.disturbed = false // a restart of the leader would be the loss of a second disk
	o.flipBit(leader, "snapshots")

	m := pick(o.dice, without(o.machines, leader))
	o.halt(m)
	o.reinstall(m, []*machine{leader})
	o.start(m)
	o.settle()

	o.stopSomehow(leader)
	o.start(leader)
	return true
}

// diskCopy is a snapshot of a virtual machine.
type diskCopy struct {
	at   time.Duration
	disk *memdisk.Disk
	file *peers.Peers
}

// copyDisk takes a snapshot of a machine, for a later rollBack.
func (o *operator) copyDisk() {
	if m := pick(o.dice, o.machines); m.copy == nil && o.mayCopyDisk(m) {
		m.copy = &diskCopy{at: o.journal.now(), disk: m.disk.Clone(), file: m.readFile()}
	}
}

// rollBack returns a machine to an earlier snapshot. Its node must become a new member, or stop
// serving and report a problem; then the operator empties its disk.
func (o *operator) rollBack() bool {
	candidates := o.expendable(len(o.machines))
	i := slices.IndexFunc(candidates, func(m *machine) bool { return m.copy != nil })
	if i < 0 {
		return false
	}
	m := candidates[i]
	others := without(o.machines, m)

	o.wait(o.dice.upTo(3 * time.Second))
	o.halt(m)
	o.prepareRollBack(others)

	o.journal.step("roll %s back to %.3f", m, m.copy.at.Seconds())
	o.writeOldFile(m, m.copy.file)
	m.disk, m.copy = m.copy.disk, nil
	m.disk.Crash(o.faultDice.Rand)
	o.start(m)

	if o.try(20*time.Second, func() error { return o.serves(m) }) == nil {
		return true
	}
	if node := m.node(); node != nil && node.Status().Consensus.Problem == "" {
		o.t.Fatalf("unavailable: %s neither serves nor reports a problem", m)
	}
	o.halt(m)
	o.wipe(m, others)
	o.start(m)
	return true
}

// fsyncErrors makes one fsync fail on a minority, which must repair itself, or on all machines.
func (o *operator) fsyncErrors() bool {
	failing := o.expendable(1 + o.dice.IntN(2))
	everywhere := len(failing) == 0 || o.dice.oneIn(3)
	if everywhere {
		failing, o.disturbed = o.machines, false
	}

	o.journal.step("the next fsync fails on %v", failing)
	for _, m := range failing {
		m.disk.Fail(memdisk.Sync, 1, syscall.EIO)
	}
	o.disturb(failing...)
	o.ask(pick(o.dice, o.machines), func(ctx context.Context, node *kith.Node) error {
		_, err := node.KV().Set(ctx, "fsync", nil)
		return err // may fail: the write only has to cause the fsyncs
	})
	o.wait(2 * time.Second)
	for _, m := range failing {
		m.disk.Fail(memdisk.Sync, 0, nil)
	}
	if !everywhere {
		return true
	}

	// All data is still on the disks. A restart or kith recover must bring it back.
	o.stopAll()
	o.start(o.machines...)
	if o.try(10*time.Second, func() error { return o.serves(o.machines...) }) != nil {
		o.stopAll()
		o.recover(o.machines, o.cluster.receiptsSoFar())
	}
	return true
}

// flipBit changes one bit in the newest file below this part of the state directory that has data.
func (o *operator) flipBit(m *machine, part string) {
	fs := m.disk.Mount()
	for _, path := range slices.Backward(listFiles(fs, filepath.Join(m.dir, part))) {
		data, err := readFile(fs, path)
		if err != nil {
			continue // the node has removed it
		}
		used := len(strings.TrimRight(string(data), "\x00"))
		if used == 0 {
			continue
		}

		at := o.dice.IntN(used)
		o.journal.step("flip a bit on %s: byte %d of %d in %s", m, at, used, strings.TrimPrefix(path, m.dir))
		f, err := fs.Open(path)
		o.must(err)
		_, err = f.WriteAt([]byte{data[at] ^ 1<<o.dice.IntN(8)}, int64(at))
		o.must(errors.Join(err, f.Sync(), f.Close()))
		return
	}
}

// removeFiles removes the files below this part of the state directory.
func (o *operator) removeFiles(m *machine, part string) {
	fs := m.disk.Mount()
	for _, path := range listFiles(fs, filepath.Join(m.dir, part)) {
		o.journal.step("remove %s on %s", strings.TrimPrefix(path, m.dir), m)
		o.must(errors.Join(fs.Remove(path), fs.SyncDir(filepath.Dir(path))))
	}
}
