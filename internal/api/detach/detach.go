// Package detach lets a scheduled call continue when the node that has made it stops or fails.
//
// The context of a handler normally ends when its caller has gone. Before a node runs a scheduled
// call of another node, it therefore registers the call in an ephemeral key, under the condition
// that the caller still leads the job. So every later leader of the job finds the key, and waits
// for the call instead of starting a second call in parallel. The call continues without its caller
// while the key exists. If the caller has gone, the result replaces the registration.
//
// A call that cannot be registered, for example at the quota, runs like any other request.
package detach

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/kith-go/kith/kv"
)

const (
	// Header is the header of a request that contains a [Call]. Handlers do not see it.
	Header = "cron-call"

	// keyPrefix begins the keys of calls. It is not below the prefix of the jobs' keys, because
	// programs list those.
	keyPrefix = "cron-call/"

	// maxGroup is the longest name of a group that certainly fits into the header.
	maxGroup = 1 << 10
)

// Call identifies a scheduled call and the leader that makes it.
type Call struct {
	// Group is the group whose leader makes the calls of the job.
	Group string `json:"group"`
	// Token is the fencing token of that leader.
	Token uint64 `json:"token"`
	// FireTime is the time for which the call was scheduled.
	FireTime time.Time `json:"fire_time"`
}

// Encode returns the value of [Header], or "" if the name of the group is too long for that.
func (c Call) Encode() string {
	if len(c.Group) > maxGroup {
		return ""
	}
	text, _ := json.Marshal(c) // strings and times of this era always encode
	return string(text)
}

// Fence implements [kv.Holder].
func (c Call) Fence() (kind, name string, token, first uint64) { return "group", c.Group, c.Token, 1 }

func (c Call) key() string {
	return keyPrefix + c.Group + "/" + c.FireTime.UTC().Format(time.RFC3339Nano)
}

// State is the value of a call's key.
type State struct {
	// Node runs the function.
	Node string `json:"node"`
	// Started and Ended are by the clock of that node. Ended is zero during the call.
	Started time.Time `json:"started"`
	Ended   time.Time `json:"ended,omitzero"`
	// Result is the beginning of the reply, and Error is the beginning of the error's text.
	Result string `json:"result,omitempty"`
	Error  string `json:"error,omitempty"`
	// Interrupted is set if the error is not a result of the function: the program that serves it
	// has failed or was stopped.
	Interrupted bool `json:"interrupted,omitempty"`
}

func (s State) encode() []byte {
	value, _ := json.Marshal(s) // as in Call.Encode
	return value
}

// Registered reports whether a node has registered the call, and continues without its caller or
// has left a result. It blocks and fails as a linearizable read does.
func (c Call) Registered(ctx context.Context, keys *kv.Store) (bool, error) {
	_, err := keys.Get(ctx, c.key())
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Running reports whether a node has registered the call and has left no result. That node may still
// be waiting for the outcome of its write; see [RegisterTimeout]. Running blocks as a linearizable
// read does, and returns false if that fails.
func (c Call) Running(ctx context.Context, keys *kv.Store) bool {
	var s State
	entry, err := keys.Get(ctx, c.key())
	return err == nil && json.Unmarshal(entry.Value, &s) == nil && s.Ended.IsZero()
}

// Await blocks until the call is not in progress, and returns its last state. If that state has no
// end time, there is no result: the node has failed, or has replied to the caller. If the call is
// not registered, the state is zero. The error is the cause of ctx, or the error of a watch.
func (c Call) Await(ctx context.Context, keys *kv.Store) (State, error) {
	var last State
	exists := false
	for change, err := range keys.WatchKey(ctx, c.key(), 0) {
		if err != nil {
			return last, err
		}

		switch change.Kind {
		case kv.Written:
			last = State{}
			exists = json.Unmarshal(change.Value, &last) == nil // invalid JSON means that another program has written the key
		case kv.Deleted, kv.Expired, kv.Resync:
			exists = false
		}
		if change.Last && change.Kind != kv.Resync && (!exists || !last.Ended.IsZero()) {
			return last, nil
		}
	}
	return last, context.Cause(ctx)
}
