package main

import (
	"context"
	"strings"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

// The systems.
const (
	kithName     = "kith"
	natsName     = "nats"
	natsDefaults = "nats-defaults"
	asynqName    = "asynq"
	riverName    = "river"
)

// registry lists the child processes and their requests.
var registry = harness.Registry[queue]{
	Kinds: map[string]func(context.Context, harness.Spec) (queue, func(), error){
		kithName:                       startKith,
		natsName:                       startJetStream,
		natsName + "-load":             dialJetStream,
		natsDefaults:                   startJetStream,
		natsDefaults + "-load":         dialJetStream,
		redisserver.Defaults + "-load": dialAsynq,
		riverName + "-load":            dialRiver,
	},
	Jobs: map[string]func() harness.Job[queue]{
		"fill":    func() harness.Job[queue] { return new(fill) },
		"workOff": func() harness.Job[queue] { return new(workOff) },
		"adds":    func() harness.Job[queue] { return new(adds) },
		"delay":   func() harness.Job[queue] { return new(delay) },
		"standBy": func() harness.Job[queue] { return new(standBy) },
		"started": func() harness.Job[queue] { return new(started) },
	},
}

func startJetStream(_ context.Context, s harness.Spec) (queue, func(), error) {
	stop, err := servers.StartJetStream(s, s.Kind == natsName)
	return nil, stop, err
}

// queueName is the name of the queue in each system.
const queueName = "bench"

// args are the arguments of a job.
type args struct {
	N       int
	Writes  bool `json:",omitzero"` // the job sets a key with its success; only in kith
	Padding string
}

var padding = strings.Repeat("x", 100)

// Kind implements river.JobArgs.
func (args) Kind() string { return queueName }

// queue is the client of a system. It is safe for concurrent use.
type queue interface {
	harness.Prober
	// add returns when the system has acknowledged the job.
	add(ctx context.Context, a args) error
	// work starts a worker. stop waits for its jobs.
	work(ctx context.Context, slots int, fn func(args)) (stop func() error, err error)
	// isEmpty reports whether the system has recorded the end of each job.
	isEmpty(ctx context.Context) (bool, error)
}
