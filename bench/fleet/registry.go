package main

import (
	"context"

	"github.com/kith-go/kith/bench/harness"
)

// client is what the jobs use of a system.
type client interface {
	harness.Prober
	// put writes a key through a server. A kith node ignores node.
	put(ctx context.Context, node int, key string, value []byte) error
	// watch returns when a watch of a key that does not exist is in place. next blocks until the
	// next change and returns the value.
	watch(ctx context.Context, key string) (next func() (string, error), err error)
}

// registry lists the child processes and their jobs.
var registry = harness.Registry[client]{
	Kinds: map[string]func(context.Context, harness.Spec) (client, func(), error){
		"voter":     startVoter,
		"observer":  startObserver,
		"etcd":      startEtcd,
		"etcd-load": startEtcdClient,
		"empty":     func(context.Context, harness.Spec) (client, func(), error) { return nil, func() {}, nil },
	},
	Jobs: map[string]func() harness.Job[client]{
		"latency": func() harness.Job[client] { return new(latencyJob) },
		"watch":   func() harness.Job[client] { return new(watchJob) },
		"change":  func() harness.Job[client] { return new(changeJob) },
		"seen":    func() harness.Job[client] { return new(seenJob) },
		"check":   func() harness.Job[client] { return new(checkJob) },
		"profile": func() harness.Job[client] { return new(profileJob) },
	},
}
