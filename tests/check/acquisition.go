package check

import "fmt"

// Acquisition is one attempt to acquire a slot in a queue: that of a lock, a semaphore or
// a group. Its methods are safe for concurrent use; of each, only the first call counts.
type Acquisition struct {
	recorder *Recorder
	Queue    string
	Client   int
	Limit    int // the slot is held while it is among the first Limit in the queue
	// Label is unique in the history. The client attaches it to the slot, so that the slot is
	// recognised even if no client got its token.
	Label  string
	Token  uint64 // 0: not known
	Writes []int  // the IDs of the operations that depend on the slot being held

	holder                                        uint64 // the token of the holder that caused a refusal, or 0
	requested, granted, canceled, ended, released moment
	drained                                       moment // since when the removal of its node may have revoked it
}

// Acquire records that client requests a slot in the queue now, to be among the first limit.
func (r *Recorder) Acquire(client int, queue string, limit int) *Acquisition {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := &Acquisition{
		recorder: r, Queue: queue, Client: client, Limit: limit, Label: fmt.Sprint("a", len(r.acquisitions)+1),
		requested: r.nowLocked(), granted: never, canceled: never, ended: never, released: never, drained: never,
	}
	r.acquisitions = append(r.acquisitions, a)
	return a
}

// record sets m to this moment unless it is set.
func (a *Acquisition) record(m *moment) {
	a.recorder.mu.Lock()
	defer a.recorder.mu.Unlock()
	a.recorder.setLocked(m)
}

func (r *Recorder) setLocked(m *moment) {
	if *m == never {
		*m = r.nowLocked()
	}
}

// Queued records that the client has a slot in the queue.
func (a *Acquisition) Queued(token uint64) {
	a.recorder.mu.Lock()
	defer a.recorder.mu.Unlock()
	a.Token = token
}

// Granted records that the client learns now that it holds the slot.
func (a *Acquisition) Granted(token uint64) {
	a.Queued(token)
	a.record(&a.granted)
}

// Refused records that the client learns now that it gets no slot, because the slot with the
// token holder is held.
func (a *Acquisition) Refused(holder uint64) {
	a.recorder.mu.Lock()
	a.holder = holder
	a.recorder.mu.Unlock()
	a.Cancel()
	a.Released()
}

// Cancel records that from now on the client does not wait any more: unless it was
// granted, the slot may disappear.
func (a *Acquisition) Cancel() { a.record(&a.canceled) }

// End records that from now on the client does not rely on holding: it is about to
// release, or its context has ended. What was recorded at the same time may have happened after it: in virtual time a whole
// commit can precede the goroutine that notices the end.
func (a *Acquisition) End() {
	a.recorder.mu.Lock()
	defer a.recorder.mu.Unlock()
	if a.ended == never {
		a.recorder.nowLocked()
		a.ended = a.recorder.now
	}
}

// Released records that the client learns now that its slot is removed.
func (a *Acquisition) Released() { a.record(&a.released) }

// Guard records that the write o depends on the slot being held.
func (a *Acquisition) Guard(o *Operation) {
	a.recorder.mu.Lock()
	defer a.recorder.mu.Unlock()
	a.Writes = append(a.Writes, o.ID)
}

// String returns the acquisition on one line.
func (a Acquisition) String() string {
	return fmt.Sprintf("%s: client %d in %q, limit %d, token %d, requested %v, granted %v, canceled %v, ended %v, released %v, refused because of %d, writes %v",
		a.Label, a.Client, a.Queue, a.Limit, a.Token, a.requested, a.granted, a.canceled, a.ended, a.released, a.holder, a.Writes)
}

// ClientsStopped records that the process of these clients is killed or paused now: they
// do not rely on any slot any more.
func (r *Recorder) ClientsStopped(stopped func(client int) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.acquisitions {
		if stopped(a.Client) {
			r.setLocked(&a.canceled)
			r.setLocked(&a.ended)
		}
	}
}

// Drain records that the node of these clients is being removed until done is called. That revokes
// all their slots, also those that they request meanwhile.
func (r *Recorder) Drain(drained func(client int) bool) (done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	began := r.nowLocked()

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, a := range r.acquisitions {
			if drained(a.Client) && a.drained == never {
				a.drained = began
			}
		}
	}
}

// revocation is a request to a slot's owner to leave. A waiter is removed at once, a holder
// is not.
type revocation struct {
	queue     string
	token     uint64
	requested moment
}

// Revoke records that the slot with the token is revoked now.
func (r *Recorder) Revoke(queue string, token uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.revocations = append(r.revocations, revocation{queue, token, r.nowLocked()})
}

// String returns the revocation on one line.
func (r revocation) String() string {
	return fmt.Sprintf("[%v] token %d in %q revoked", r.requested, r.token, r.queue)
}

// Slot is one slot in a queue, as a reader sees it.
type Slot struct {
	Token uint64
	Label string // that of the Acquisition
}

// QueueRead is the result of reading a queue.
type QueueRead struct {
	recorder *Recorder
	Reader   string // for the reader of a report
	Queue    string
	Revision uint64 // that of the store
	Slots    []Slot // from the head

	// called is the zero moment for a watcher: it may receive changes late.
	called, returned moment
}

// ReadQueue records that a reader requests the slots of a queue now. The read counts once
// it returns.
func (r *Recorder) ReadQueue(reader, queue string) QueueRead {
	r.mu.Lock()
	defer r.mu.Unlock()
	return QueueRead{recorder: r, Reader: reader, Queue: queue, called: r.nowLocked()}
}

// WatchQueue returns the record of a watcher of a queue. It returns each view it receives.
func (r *Recorder) WatchQueue(watcher, queue string) QueueRead {
	return QueueRead{recorder: r, Reader: watcher, Queue: queue}
}

// Return records the answer.
func (q QueueRead) Return(revision uint64, slots []Slot) {
	q.recorder.mu.Lock()
	defer q.recorder.mu.Unlock()
	q.Revision, q.Slots, q.returned = revision, slots, q.recorder.nowLocked()
	q.recorder.queueReads = append(q.recorder.queueReads, q)
}

// String returns the read on one line.
func (q QueueRead) String() string {
	return fmt.Sprintf("[%v, %v] %s read %q@%d: %v", q.called, q.returned, q.Reader, q.Queue, q.Revision, q.Slots)
}
