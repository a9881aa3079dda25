package main

import (
	"context"

	"github.com/kith-go/kith/bench/harness"
)

// registry lists the child processes and their jobs.
var registry = harness.Registry[*client]{
	Kinds: map[string]func(context.Context, harness.Spec) (*client, func(), error){
		"kith":      kithServer,
		"kith-load": kithLoad,
		"etcd":      etcdServer,
		"etcd-load": etcdLoad,

		observerKind:   kithObserver,
		memberlistName: memberlistServer,
	},
	Jobs: map[string]func() harness.Job[*client]{
		"fill":   func() harness.Job[*client] { return new(fillJob) },
		"start":  func() harness.Job[*client] { return new(startJob) },
		"stop":   func() harness.Job[*client] { return new(stopJob) },
		"forget": func() harness.Job[*client] { return new(forgetJob) },
		"vote":   func() harness.Job[*client] { return new(voteJob) },
		"edit":   func() harness.Job[*client] { return new(editJob) },
		"member": func() harness.Job[*client] { return new(memberJob) },
	},
}
