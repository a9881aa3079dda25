package kithtype

import (
	"encoding/json"
	"time"
)

// JobState is the state of a job of package jobs.
type JobState string

// The states of a job. The last two are its outcome, which the queue remembers for a while.
const (
	JobWaiting   JobState = "waiting"   // for a free slot
	JobDelayed   JobState = "delayed"   // by its delay, or by the pause after a failure
	JobRunning   JobState = "running"   // a worker has it
	JobSetAside  JobState = "set-aside" // it stays until it is retried or canceled
	JobSucceeded JobState = "succeeded"
	JobCanceled  JobState = "canceled"
)

// Job describes a job of package jobs. After its end, only ID and State are set.
type Job struct {
	// ID identifies the job in its queue.
	ID string `json:"id"`
	// State says where the job is.
	State JobState `json:"state"`
	// Args are the job's arguments. A listing omits arguments of more than 1 KiB.
	Args json.RawMessage `json:"args,omitzero"`
	// Due is when the job could start, or will be able to, by the clock of the node that has stored it.
	Due time.Time `json:"due,omitzero"`
	// Key and Limit let the job start only while fewer than Limit jobs with this key run.
	Key   string `json:"key,omitzero"`
	Limit int    `json:"limit,omitzero"`
	// Failures is the number of runs that have failed.
	Failures int `json:"failures,omitzero"`
	// Crashes is the number of runs that have lost their worker.
	Crashes int `json:"crashes,omitzero"`
	// Error says why the last run did not succeed.
	Error string `json:"error,omitzero"`
	// Worker is the node that runs the job, or "outside" for a worker outside the cluster.
	Worker string `json:"worker,omitzero"`
}

// JobQueue describes a queue of package jobs at one moment.
type JobQueue struct {
	// Name is the name of the queue.
	Name string `json:"name"`
	// Waiting, Delayed, Running and SetAside are the numbers of jobs in these states.
	Waiting  int `json:"waiting"`
	Delayed  int `json:"delayed"`
	Running  int `json:"running"`
	SetAside int `json:"set_aside"`
	// Oldest is how long the oldest waiting job has been due, 0 if no job waits.
	Oldest time.Duration `json:"oldest_ns"`
	// Workers is the number of workers that take jobs, and Slots the sum of their slots.
	Workers int `json:"workers"`
	Slots   int `json:"slots"`
	// Bytes is what the queue uses of its limit, MaxBytes.
	Bytes    int64 `json:"bytes"`
	MaxBytes int64 `json:"max_bytes"`
}
