// Package jobstore defines how a queue of package jobs is stored, and has the operations that need no
// worker: adding, reading, retrying and canceling jobs. The HTTP API, the metrics and the findings
// use it too.
//
// A queue consists of ordinary keys below kith/jobs/NAME/:
//
//	job/ID            a [Record]: the job waits or runs
//	wait/ID           has a TTL; the job does not start while the key exists
//	aside/ID          a Record that was set aside
//	done/ID           has a TTL; the outcome of a job
//	worker/W/alive    ends with the worker's session or lease
//	worker/W/info     a [Worker]; it outlasts the worker, until the leader has taken back its jobs
//	worker/W/run/ID   an [Assignment]; its revision is the job's fence
//	bytes             a counter: the size of all records
//	kept/TIME         counters with a TTL: the size of the outcomes that expire shortly before TIME
//	settings          the [Settings] of the last leader
//
// Each transaction that changes a record also changes the counter, so a bound on the counter limits
// the queue without any worker. An outcome expires without a transaction, so it is counted in a key
// that expires with it.
package jobstore

import (
	"fmt"
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

const (
	// Root is the prefix of all queues.
	Root = "kith/jobs/"
	// SuspectsKey changes whenever a worker of any queue is lost, or gets a job that may crash it.
	SuspectsKey = Root + "suspects"

	maxName = 100 // bytes of a queue's name
	maxText = 256 // bytes of an ID, or of the key of a limit
)

// The folders of a queue, and the keys of a worker.
const (
	JobFolder    = "job/"
	WaitFolder   = "wait/"
	AsideFolder  = "aside/"
	DoneFolder   = "done/"
	WorkerFolder = "worker/"

	AliveKey  = "alive"
	InfoKey   = "info"
	RunFolder = "run/"
)

// Keys is the prefix of one queue. Its methods return keys, or prefixes for the empty ID.
type Keys string

// KeysOf returns the keys of the queue with this name.
func KeysOf(name string) Keys { return Keys(Root + name + "/") }

// Name returns the name of the queue.
func (k Keys) Name() string { return string(k[len(Root) : len(k)-1]) }

// Job returns the key of a job that waits or runs.
func (k Keys) Job(id string) string { return string(k) + JobFolder + id }

// Wait returns the key that delays a job.
func (k Keys) Wait(id string) string { return string(k) + WaitFolder + id }

// Aside returns the key of a job that was set aside.
func (k Keys) Aside(id string) string { return string(k) + AsideFolder + id }

// Done returns the key of a job's outcome.
func (k Keys) Done(id string) string { return string(k) + DoneFolder + id }

// Worker returns the prefix of a worker's keys.
func (k Keys) Worker(worker string) string { return string(k) + WorkerFolder + worker + "/" }

// Alive returns the key that exists while a worker lives.
func (k Keys) Alive(worker string) string { return k.Worker(worker) + AliveKey }

// Info returns the key that describes a worker.
func (k Keys) Info(worker string) string { return k.Worker(worker) + InfoKey }

// Run returns the key that assigns a job to a worker.
func (k Keys) Run(worker, id string) string { return k.Worker(worker) + RunFolder + id }

// Bytes returns the key of the counter that limits the queue.
func (k Keys) Bytes() string { return string(k) + "bytes" }

// Settings returns the key of the queue's settings.
func (k Keys) Settings() string { return string(k) + "settings" }

func (k Keys) kept() string { return string(k) + "kept/" }

// Reader reads keys: a *state.Machine during a View, or [Frozen].
type Reader interface {
	Get(key string) (state.Item, bool)
	Range(prefix, after string) iter.Seq[state.Item]
}

// Frozen are the keys at one moment. They can be read outside a View, as long scans must be.
type Frozen struct {
	state.FrozenKeys
	ValueBytes int // the cluster's limit for a value
	quota      uint64
}

// FrozenOf returns the present keys of m.
func FrozenOf(m *state.Machine) Frozen {
	limits := m.Limits()
	return Frozen{m.Keys(), int(limits.GetValueBytes()), limits.GetStateBytes()}
}

// Freeze returns the keys in a node's copy of the state. It does not block, and fails if there is none.
func Freeze(r replica.Replica) (f Frozen, err error) {
	err = r.View(func(m *state.Machine) { f = FrozenOf(m) })
	return f, err
}

// Range implements [Reader].
func (f Frozen) Range(prefix, after string) iter.Seq[state.Item] {
	return f.FrozenKeys.Range(prefix, "", after)
}

// Queues returns the keys of all queues.
func Queues(r Reader) iter.Seq[Keys] {
	return func(yield func(Keys) bool) {
		for name := range folders(r, Root) {
			if !yield(KeysOf(name)) {
				return
			}
		}
	}
}

// folders returns the names of the folders directly below prefix. Each costs one search.
func folders(r Reader, prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for after, more := "", true; more; {
			more = false
			for item := range r.Range(prefix, after) {
				name, _, isFolder := strings.Cut(item.Key[len(prefix):], "/")
				if !isFolder {
					continue
				}
				if !yield(name) {
					return
				}
				after, more = prefix+name+"/\xff", true // no UTF-8 has this byte
				break
			}
		}
	}
}

func exists(r Reader, key string) bool {
	_, ok := r.Get(key)
	return ok
}

// CheckName returns an error unless name is valid for a queue.
func CheckName(name string) error {
	if strings.Contains(name, "/") || name == "." || name == ".." {
		return fmt.Errorf("%w: the name of a queue is part of a path, so it cannot be %q or have a slash", kv.ErrInvalid, name)
	}
	return checkText("the name of a queue", name, maxName)
}

func checkText(what, text string, limit int) error {
	switch {
	case text == "":
		return fmt.Errorf("%w: %s is empty", kv.ErrInvalid, what)
	case len(text) > limit:
		return fmt.Errorf("%w: %s has %d bytes, and may have %d", kv.ErrTooLarge, what, len(text), limit)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl):
		return fmt.Errorf("%w: %s must be UTF-8 without control characters: %q", kv.ErrInvalid, what, text)
	}
	return nil
}
