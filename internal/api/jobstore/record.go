package jobstore

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	json "encoding/json/v2"
	"iter"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// keyOverhead is what the cluster's quota charges for a key, beside its name and value.
	keyOverhead = 160
	// headerRoom is how much a record can grow by its counts and a short error.
	headerRoom = 400
	// maxError limits the bytes of a stored error.
	maxError = 1000
)

// Record is a stored job: its header as one line of JSON, and then its arguments. So the leader
// reads the header without decoding the arguments.
type Record struct {
	Header
	Args []byte // JSON; read-only
}

// Header is what a queue knows about a job.
type Header struct {
	Due   int64  `json:"due"`            // Unix time in milliseconds, for reports only
	Named bool   `json:"named,omitzero"` // the caller has chosen the ID
	Key   string `json:"key,omitzero"`
	Limit int    `json:"limit,omitzero"`

	Failures int `json:"failures,omitzero"`
	// Crashes counts the lost workers. It omits the first one that has only fallen silent.
	Crashes int  `json:"crashes,omitzero"`
	Expired bool `json:"expired,omitzero"` // a worker has fallen silent
	// Refused has the Worker.Type of the workers that lack a field of the arguments, separated by spaces.
	Refused string `json:"refused,omitzero"`
	Error   string `json:"error,omitzero"`
}

// Losses returns the number of runs that have lost their worker.
func (h Header) Losses() int {
	if h.Expired {
		return h.Crashes + 1
	}
	return h.Crashes
}

// DecodeRecord decodes a stored job, and shares the arguments with value. If value is no record, the
// arguments are nil, which no worker can decode.
func DecodeRecord(value []byte) Record {
	var r Record
	header, args, _ := bytes.Cut(value, []byte("\n"))
	if json.Unmarshal(header, &r.Header) != nil {
		return Record{}
	}
	r.Args = args
	return r
}

// encode shortens the error until the result has at most limit bytes, if that is possible.
func (r Record) encode(limit int) []byte {
	for n := maxError; ; n /= 2 {
		r.Error = r.Error[:min(len(r.Error), n)]
		if header := Encode(r.Header); len(header)+1+len(r.Args) <= limit || r.Error == "" {
			return append(append(header, '\n'), r.Args...)
		}
	}
}

// cost returns what a record counts against the limit of its queue. That includes room for a second
// key: the job's delay, its assignment or its outcome.
func (k Keys) cost(id string, value []byte) int64 {
	return int64(2*(len(k)+len(JobFolder)+len(id)+keyOverhead) + len(value))
}

// Worker describes a worker to the leader.
type Worker struct {
	// Node is "" for a worker outside the cluster. Member and Incarnation identify the node's process.
	Node        string `json:"node,omitzero"`
	Member      uint64 `json:"member,omitzero"`
	Incarnation uint64 `json:"incarnation,omitzero"`
	// Type is a hash of the fields that the worker knows, "" if it takes any arguments.
	Type string `json:"type,omitzero"`
	// LeaseMs is the lease of a worker outside the cluster.
	LeaseMs int64 `json:"lease_ms,omitzero"`

	Slots int `json:"slots"`
	// Ahead is how many jobs the worker wants beyond its slots, because its jobs are short.
	Ahead int `json:"ahead,omitzero"`
	// Stopping means that the worker takes no jobs, and that its end counts against none.
	Stopping bool `json:"stopping,omitzero"`
}

// Takes reports whether the worker takes jobs when it has a free slot.
func (w Worker) Takes() bool { return w.Slots > 0 && !w.Stopping }

// Assignment gives a job to a worker. Only the leader of the queue writes it.
type Assignment struct {
	Job      uint64 `json:"job"` // the revision of the record
	Key      string `json:"key,omitzero"`
	Crashes  int    `json:"crashes,omitzero"`
	Canceled bool   `json:"canceled,omitzero"`
}

// Settings are the options of a queue. Zero values stand for the defaults.
type Settings struct {
	MaxBytes   int64 `json:"max_bytes,omitzero"`
	RememberMs int64 `json:"remember_ms,omitzero"`
}

// limit returns the limit of the queue in a cluster with this quota.
func (s Settings) limit(quota uint64) int64 { return cmp.Or(s.MaxBytes, int64(quota/8)) }

// remember returns how long the outcome of a job lasts. In a queue that is crowded with outcomes, those
// without an ID last shorter, and leave room for jobs. An ID that ended early would let a job run twice.
func (s Settings) remember(named, crowded bool) time.Duration {
	d := cmp.Or(time.Duration(s.RememberMs)*time.Millisecond, time.Hour)
	switch {
	case named:
		return d
	case crowded:
		return min(d, 5*time.Second)
	}
	return min(d, time.Minute)
}

// Exceeds reports whether a limit for values, which was lowered after the job was added, leaves no room
// for its counts.
func (r Record) Exceeds(valueBytes int) bool { return len(r.Args)+headerRoom > valueBytes }

// Stored are the types whose JSON is the value of a key.
type Stored interface {
	Header | Worker | Assignment | Settings
}

// Encode returns the JSON of v. It replaces invalid UTF-8.
func Encode[T Stored](v T) []byte {
	data, _ := json.Marshal(&v, jsontext.AllowInvalidUTF8(true)) // these types cannot fail
	return data
}

// Decode returns the value in data, or the zero value if data has none.
func Decode[T Stored](data []byte) T {
	var v T
	if json.Unmarshal(data, &v) != nil {
		return *new(T)
	}
	return v
}

// Registration is a worker with its keys.
type Registration struct {
	Worker
	ID    string
	Alive bool
}

// Workers returns the workers of a queue, including dead ones that may still have jobs.
func (k Keys) Workers(r Reader) iter.Seq[Registration] {
	return func(yield func(Registration) bool) {
		for id := range folders(r, string(k)+WorkerFolder) {
			info, _ := r.Get(k.Info(id))
			if !yield(Registration{Decode[Worker](info.Value), id, exists(r, k.Alive(id))}) {
				return
			}
		}
	}
}

// Runs returns the assignments of a worker, by the IDs of their jobs.
func (k Keys) Runs(r Reader, worker string) iter.Seq2[string, state.Item] {
	return below(r, k.Run(worker, ""), "")
}

// below returns the items below prefix whose names, without the prefix, are greater than after.
func below(r Reader, prefix, after string) iter.Seq2[string, state.Item] {
	return func(yield func(string, state.Item) bool) {
		for item := range r.Range(prefix, prefix+after) {
			if !yield(item.Key[len(prefix):], item) {
				return
			}
		}
	}
}

// keptBytes returns the size of the queue's outcomes.
func (k Keys) keptBytes(r Reader) (sum int64) {
	for item := range r.Range(k.kept(), "") {
		sum += number(item)
	}
	return sum
}

// recordBytes returns the size of the queue's records.
func (k Keys) recordBytes(r Reader) int64 {
	counter, _ := r.Get(k.Bytes())
	return number(counter)
}

func (k Keys) storedSettings(r Reader) Settings {
	item, _ := r.Get(k.Settings())
	return Decode[Settings](item.Value)
}

func number(counter state.Item) int64 {
	n, _ := strconv.ParseInt(string(counter.Value), 10, 64)
	return n
}
