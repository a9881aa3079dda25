package memdisk

import (
	"context"
	"syscall"
	"time"
)

// Hang makes all writes and syncs block, like a device that has stopped answering. They continue
// after Heal. After Kill or Crash they fail with ErrGone, and the writes and syncs of the next
// mount block again.
func (d *Disk) Hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hung == nil {
		d.hung = make(chan struct{})
	}
}

// Fill makes all writes and the creation of files fail with ENOSPC, until Heal.
func (d *Disk) Fill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = true
}

// SetSchedulingDelay makes each sync wait for the given delay after its data is durable, as in a
// program that keeps all processors busy. A delay of 0 removes the delay. It also ends the waits in
// progress, and so do Kill and Crash.
func (d *Disk) SetSchedulingDelay(delay time.Duration) { d.runQueue.SetDelay(delay) }

// awaitProcessor blocks for one scheduling delay, unless the mount is dead.
func (d *Disk) awaitProcessor(life int) {
	d.mu.Lock()
	gone := d.life != life
	d.mu.Unlock()

	if !gone {
		d.runQueue.Wait(context.Background())
	}
}

// Heal ends Hang and Fill.
func (d *Disk) Heal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hung != nil {
		close(d.hung)
	}
	d.hung, d.full = nil, false
}

// releaseHungLocked releases the operations that are currently blocked. Later operations still
// hang.
func (d *Disk) releaseHungLocked() {
	if d.hung != nil {
		close(d.hung)
		d.hung = make(chan struct{})
	}
}

// admit applies Hang and Fill to an operation of a mount.
func (d *Disk) admit(life int, kind Kind) error {
	d.mu.Lock()
	hung, full, gone := d.hung, d.full, d.life != life
	d.mu.Unlock()

	switch {
	case gone:
		return ErrGone
	case hung != nil && (kind == Write || kind == Sync || kind == SyncDir):
		<-hung
	case full && (kind == Write || kind == Create):
		return syscall.ENOSPC
	}
	return nil
}
