// Package provider is a framework for programs that offer tasks at unix sockets. It has the API of
// mistifyio/provider: a program that was written for that package compiles after a change of its
// import paths. On a machine with a kith agent, its tasks are functions of the whole cluster.
//
// A provider registers a [TaskHandler] for each task with a [Server]:
//
//	config := provider.NewConfig(nil, nil)
//	pflag.Parse()
//	if err := config.LoadConfig(); err != nil {
//		log.Fatal(err)
//	}
//	server, err := provider.NewServer(config)
//	if err != nil {
//		log.Fatal(err)
//	}
//	server.RegisterTask("CPUInfo", cpuInfo)
//	if err := server.Start(); err != nil {
//		log.Fatal(err)
//	}
//	server.StopOnSignal()
//
// Start it beside an agent that uses the same directory:
//
//	kith agent --standalone --name alpha --socket-dir /tmp/mistify
//	provider -n simple -u unix:///tmp/mistify/coordinator/alpha.sock
//	kith call CPUInfo '{"guest_id": "a"}'
//
// The name of a provider (-n) must differ from the node's name. Handlers call tasks of other providers, and functions
// of the cluster, through the agent, which is the coordinator: see package acomm and [Server.Tracker].
//
// # Differences from the original
//
// A provider replaces the sockets that it left when it was killed. If a handler panics, or returns both a result and an
// error, the caller gets the error. Messages that arrive in parts are read completely.
// The package logs with log/slog, and log_level configures slog, not logrus: a program that logs with
// logrus must set that level itself.
// A priority or timeout that is not a number is an error instead of 0, and so is a repeated key in
// the configuration file. A timeout may be a duration such as "30s".
package provider

import (
	"net/url"

	"github.com/kith-go/kith/provider/acomm"
)

// Provider registers its tasks with a server.
type Provider interface {
	RegisterTasks(Server)
}

// TaskHandler runs a task. It returns a result that has a JSON encoding, the URL of a stream from
// [acomm.Tracker.NewStreamUnix], both, or an error. It is called concurrently.
type TaskHandler func(*acomm.Request) (interface{}, *url.URL, error)
