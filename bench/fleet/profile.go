package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
)

// profiler profiles this process from its start, phase by phase. A nil profiler does nothing.
type profiler struct {
	prefix string // of the paths of its files
	cpu    bytes.Buffer
}

// startProfiler returns nil if dir is "".
func startProfiler(dir, name string) (*profiler, error) {
	if dir == "" {
		return nil, nil
	}
	p := &profiler{prefix: filepath.Join(dir, name)}
	return p, pprof.StartCPUProfile(&p.cpu)
}

// endPhase writes NAME-PHASE.cpu.pprof and NAME-PHASE.heap.pprof, and begins the next phase.
func (p *profiler) endPhase(phase string) error {
	if p == nil {
		return nil
	}
	pprof.StopCPUProfile()

	var heap bytes.Buffer
	runtime.GC() // the profile is as of the last collection
	err := errors.Join(
		pprof.WriteHeapProfile(&heap),
		os.WriteFile(p.prefix+"-"+phase+".heap.pprof", heap.Bytes(), 0o644),
		os.WriteFile(p.prefix+"-"+phase+".cpu.pprof", p.cpu.Bytes(), 0o644),
	)

	p.cpu.Reset()
	return errors.Join(err, pprof.StartCPUProfile(&p.cpu))
}

// profileJob ends a phase of the profiles of a node.
type profileJob struct{ Phase string }

func (j *profileJob) Run(_ context.Context, c client) (any, error) {
	return nil, c.(*kithNode).profiler.endPhase(j.Phase)
}
