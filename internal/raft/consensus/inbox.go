package consensus

import (
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// maxInboxBytes limits the messages that wait for the Raft loop. At the limit, the node stops
// reading from its connections.
const maxInboxBytes = 64 << 20

// inbox collects work for the Raft loop, which takes all of it at once.
type inbox struct {
	ready chan struct{} // contains a token while there may be work

	mu   sync.Mutex // guards the fields below
	work work
	size int
	room chan struct{} // closed and replaced when the loop has emptied a full inbox
}

// work is what the Raft loop processes in one pass.
type work struct {
	messages []*pb.Message
	batches  [][]byte // encoded proposals of other nodes
	calls    []func() // functions to run, in order
}

func newInbox() *inbox {
	return &inbox{ready: make(chan struct{}, 1), room: make(chan struct{})}
}

// wake makes the Raft loop process the work.
func (in *inbox) wake() { wakeup.Signal(in.ready) }

// put calls add to append work of the given size. While the inbox is full, put blocks until there
// is room or done is closed. The caller must then wake the loop, or call tryProcess.
func (in *inbox) put(done <-chan struct{}, size int, add func(*work)) {
	in.mu.Lock()
	for in.size > maxInboxBytes {
		room := in.room
		in.mu.Unlock()
		select {
		case <-room:
		case <-done:
			return
		}
		in.mu.Lock()
	}
	add(&in.work)
	in.size += size
	in.mu.Unlock()
}

// do queues fn to run in the Raft loop. If the loop has ended, fn never runs.
func (in *inbox) do(fn func()) {
	in.add(fn)
	in.wake()
}

// add is like do, but does not wake the loop. The caller must call tryProcess next.
func (in *inbox) add(fn func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.work.calls = append(in.work.calls, fn)
}

func (in *inbox) take() work {
	in.mu.Lock()
	defer in.mu.Unlock()
	taken := in.work
	in.work = work{}
	if in.size > maxInboxBytes {
		close(in.room)
		in.room = make(chan struct{})
	}
	in.size = 0
	return taken
}
