package cron

import "time"

// Prefix is the prefix of the keys with the [Status] of each job. This prints all of them:
//
//	for job, err := range kv.Typed[cron.Status](node.KV(), cron.Prefix, nil).All(ctx) {
//		if err != nil {
//			return err
//		}
//		fmt.Println(job.Key, job.Value.Next)
//	}
const Prefix = "cron/"

// FireTime is the header of calls that contains the fire time, as in [time.RFC3339] and UTC.
const FireTime = "fire-time"

// Status describes a job. It is the JSON value of the key "cron/NAME", which the job's leader writes. If no node has the job any more,
// the key expires a day after the next fire time, or later with a longer [CatchUp].
//
// The value is padded with spaces to 1 KiB, so that it can be replaced when the cluster has reached
// its quota. If a limit leaves less room, texts are shortened, and fields other than Schedule, Next
// and Claimed may be empty.
type Status struct {
	// Name is the name of the job.
	Name     string `json:"name"`
	Schedule string `json:"schedule"`
	// Function is the function that the job calls.
	Function string `json:"func"`
	Leader   string `json:"leader"` // name of the node that makes the calls
	// Next is the next fire time, zero if the job was removed from the crontab.
	Next time.Time `json:"next,omitzero"`
	// Claimed is the last fire time that was dealt with or, before the first one, when the job was added or its schedule changed.
	Claimed time.Time `json:"claimed"`
	// Skipped is the last fire time at which an earlier call was still in progress.
	Skipped time.Time `json:"skipped,omitzero"`
	// Missed is the first fire time that the latest outage has left without a call: it was too old
	// for [CatchUp], or a later fire time was caught up.
	Missed time.Time `json:"missed,omitzero"`
	Last   *Run      `json:"last,omitempty"` // nil before the first call
}

// Run is one call.
type Run struct {
	// FireTime is the time for which the call was scheduled.
	FireTime time.Time `json:"fire_time"`
	// Started is when the call began.
	Started time.Time `json:"started"`
	// Ended is zero while the call is in progress, and if its outcome is unknown because the leader has failed.
	Ended time.Time `json:"ended,omitzero"`
	// Node is the name of the node that has run the function, or may have run it; "" while the call is in progress.
	Node string `json:"node,omitempty"`
	// Result is the beginning of the reply.
	Result string `json:"result,omitempty"`
	// Error is the text of the call's error, "" if there is none.
	Error string `json:"error,omitempty"`
}

// Running reports whether the call is in progress. If the leader has failed, Running stays true
// until another leader takes over.
func (r *Run) Running() bool { return r != nil && r.Ended.IsZero() && r.Error == "" }
