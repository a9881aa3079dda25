package main

import (
	"log/slog"
	"runtime/debug"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/node/doctor"
	"github.com/kith-go/kith/internal/node/host"
)

// limitMemory makes the garbage collector respect the limit of the agent's cgroup, unless GOMEMLIMIT
// is set. By default, Go lets the heap grow to twice the data whatever the limit is.
func (a *app) limitMemory(log *slog.Logger) {
	if limit := doctor.HeapLimit(host.MemoryLimit()); limit > 0 && a.getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit)
		log.Info("memory limit from the cgroup", "limit", phrase.Size(limit))
	}
}
