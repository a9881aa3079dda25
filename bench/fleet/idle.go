package main

import (
	"fmt"
	"os"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// measureIdle measures CPU time, memory and descriptors while no calls are made.
func (b *bench) measureIdle(sys *harness.System, voters, observers []*harness.Child) error {
	before, err := cpuTimes(voters, observers)
	if err != nil {
		return err
	}
	began := time.Now()
	time.Sleep(b.idle)
	after, err := cpuTimes(voters, observers)
	if err != nil {
		return err
	}

	window := time.Since(began)
	percent := func(used time.Duration, nodes int) float64 {
		return 100 * used.Seconds() / window.Seconds() / float64(nodes)
	}
	ofVoters, ofObservers := after.voters-before.voters, after.observers-before.observers
	b.add("idle CPU per node", "%", sys, percent(ofVoters+ofObservers, len(voters)+len(observers)))
	b.add("idle CPU per voter", "%", sys, percent(ofVoters, len(voters)))

	compared := observers
	if len(observers) == 0 {
		compared = voters
	}
	if err := b.measureSize(sys, "an idle observer", compared); err != nil {
		return err
	}
	return b.measureSize(sys, "an idle voter", voters)
}

// measureSize measures the mean memory and descriptors of some processes.
func (b *bench) measureSize(sys *harness.System, what string, children []*harness.Child) error {
	var memory, descriptors float64
	for _, c := range children {
		bytes, err := harness.AnonMemory(c.PID())
		if err != nil {
			return err
		}
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", c.PID()))
		if err != nil {
			return err
		}

		memory += float64(bytes) / (1 << 20)
		descriptors += float64(len(open))
	}

	b.add("memory of "+what, "MiB", sys, memory/float64(len(children)))
	b.add("descriptors of "+what, "", sys, descriptors/float64(len(children)))
	return nil
}

// cpuTime is how much CPU time the nodes have used since they started.
type cpuTime struct{ voters, observers time.Duration }

func cpuTimes(voters, observers []*harness.Child) (used cpuTime, err error) {
	if used.voters, err = harness.CPUTime(pids(voters)); err != nil {
		return used, err
	}
	used.observers, err = harness.CPUTime(pids(observers))
	return used, err
}

func pids(children []*harness.Child) (pids []int) {
	for _, c := range children {
		pids = append(pids, c.PID())
	}
	return pids
}
