//go:build unix

package e2e

import (
	"errors"
	"log/slog"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/check"
)

// configVariable is the environment variable that makes the test binary a node. It holds a
// Config.
const configVariable = "KITH_E2E_NODE"

// Config says which node a process is.
type Config struct {
	Name, PeersPath, Dir string
	UID                  int           // to become before anything else; 0: as started
	LongestTTL           time.Duration // 0: the session does not stretch
	LogLevel             slog.Level
	Standalone           bool

	// For a node without a peers file.
	Join, Key string
	Observer  bool
}

// request is a line to a node. Exactly one of the fields below Millis is set, except that a
// guarded Op also has Guard.
type request struct {
	ID      uint64
	Millis  int64         `json:",omitempty"` // timeout, from when the node reads the request; 0: none
	Op      *check.Op     `json:",omitempty"`
	Guard   string        `json:",omitempty"` // the label of the slot on which Op depends
	Watch   *watchRequest `json:",omitempty"`
	Ready   bool          `json:",omitempty"`
	Probe   bool          `json:",omitempty"` // calls Node.CheckReady, and returns the status of consensus
	Status  bool          `json:",omitempty"`
	Acquire *Queue        `json:",omitempty"` // returns when the slot is held
	Await   string        `json:",omitempty"` // returns when the slot with the label is not held any more
	Release string        `json:",omitempty"` // releases the slot with the label
	Slots   *Queue        `json:",omitempty"` // returns the slots of the queue
	Backup  string        `json:",omitempty"` // writes a backup to the file
	Lead    bool          `json:",omitempty"` // makes the node the leader
	Remove  string        `json:",omitempty"` // removes the peer with Node.EditPeers
	Leave   bool          `json:",omitempty"` // calls Node.Leave
}

// Queue names a lock, a semaphore or a group, and says how to acquire a slot there.
type Queue struct {
	Name  string
	Group bool
	Limit int
	Label string
	Try   bool
}

// watchRequest requests the changes of keys after a revision, up to that of the key Until.
type watchRequest struct {
	Prefix string
	After  uint64
	Until  string
}

// response is a line from a node. The first one, with ID 0, says that it has started, or why
// not. One with a Change is followed by more.
type response struct {
	ID       uint64
	Result   *check.Result `json:",omitempty"` // without Err
	Change   *kv.Change    `json:",omitempty"`
	Status   *Status       `json:",omitempty"`
	Slots    []check.Slot  `json:",omitempty"`
	Revision uint64        `json:",omitempty"` // of Slots
	Token    uint64        `json:",omitempty"` // of what was acquired, or of its present holder
	Error    string        `json:",omitempty"`
	Is       []string      `json:",omitempty"` // the sentinel errors that the error matches
}

// Status is the status that a node reports.
type Status struct {
	kith.ConsensusStatus
	Problems    []string
	Incarnation uint64
}

// sentinels are the errors that errors.Is finds in a response.
var sentinels = map[string]error{
	"ErrClosed": kith.ErrClosed, "ErrNoQuorum": kith.ErrNoQuorum, "ErrNotMember": kith.ErrNotMember,
	"ErrOverloaded": kith.ErrOverloaded, "ErrRemoved": kith.ErrRemoved, "ErrStateLost": kith.ErrStateLost, "ErrUnknown": kith.ErrUnknown,
	"ErrSessionEnded": kith.ErrSessionEnded, "lock.ErrHeld": lock.ErrHeld, "kv.ErrNotHeld": kv.ErrNotHeld,
}

// fail adds err to the response, unless it is nil.
func (r *response) fail(err error) {
	if err == nil {
		return
	}
	r.Error = err.Error()
	for name, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			r.Is = append(r.Is, name)
		}
	}
}

// err returns the error of the node, nil if there is none.
func (r response) err() error {
	if r.Error == "" {
		return nil
	}
	e := &remoteError{text: r.Error}
	for _, name := range r.Is {
		e.is = append(e.is, sentinels[name])
	}
	return e
}

// remoteError is an error of another process.
type remoteError struct {
	text string
	is   []error
}

// Error returns the text of the other process.
func (e *remoteError) Error() string { return e.text }

// Unwrap returns the sentinels that the error matched there.
func (e *remoteError) Unwrap() []error { return e.is }
