package harness

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
)

// Variant distinguishes cases of the same operation, such as the role of the node that serves the
// callers.
type Variant string

// The roles of the node that serves the callers.
const (
	Leader   Variant = "leader"
	Follower Variant = "follower"
	AllNodes Variant = "all three"
)

// CPUCallers is the number of callers at which CPU times are compared.
const CPUCallers = 64

// System is a system under test. kith can appear twice: with callers inside the nodes' processes,
// as in programs that embed it, and with callers in another process, as with the other systems.
type System struct {
	Name     string // "kith" or the name of another system
	Path     string // " over HTTP" or ""
	Embedded bool   // callers run in the servers' processes
	Cluster  *Cluster
}

// Worker returns the process that runs jobs for node.
func (c *System) Worker(node int) *Child {
	if c.Embedded {
		return c.Cluster.Servers[node]
	}
	return c.Cluster.LoadGenerator
}

// PIDs returns the processes whose CPU time counts: the servers and the load generator.
func (c *System) PIDs() []int {
	pids := c.Cluster.PIDs()
	if !c.Embedded {
		pids = append(pids, c.Cluster.LoadGenerator.PID())
	}
	return pids
}

// IsKith reports whether this is kith.
func (c *System) IsKith() bool { return c.Name == "kith" }

// Baseline is the name of another build of kith, with which a change is compared.
const Baseline = "baseline"

// isRivalOf reports whether the figures of a system of kith are compared with this one.
func (c *System) isRivalOf(kith *System) bool {
	return !c.IsKith() && (c.Name != Baseline || c.Path == kith.Path)
}

// Case is one combination of parameters, and a row of the report.
type Case struct {
	System  *System
	Op      string
	Variant Variant
	Callers int
}

// NameFunc returns the name of the metric that compares kith, reached by path, with other systems.
type NameFunc func(m Case, path string) string

// RateName returns names such as "puts leader over HTTP c=16".
func RateName(m Case, path string) string {
	return fmt.Sprintf("%s %s%s c=%d", m.Op, m.Variant, path, m.Callers)
}

// CPUName returns the name of the CPU time for a rate.
func CPUName(rate string) string { return "CPU per 10k " + rate }

// PerRivalName returns the name of a rate that is compared with one other system.
func PerRivalName(rate string, rival *System) string { return rate + " vs " + rival.Name }

// Filter selects what to measure by the names of metrics.
type Filter struct {
	Only  *regexp.Regexp // nil for all
	Paths []string       // of kith's systems
	Name  NameFunc
}

// Match reports whether the metric is selected.
func (c Filter) Match(name string) bool { return c.Only == nil || c.Only.MatchString(name) }

// MatchAny reports whether one of the metrics is selected.
func (c Filter) MatchAny(names ...string) bool { return slices.ContainsFunc(names, c.Match) }

// MatchCase reports whether a selected metric depends on this case.
func (c Filter) MatchCase(m Case) bool {
	return slices.ContainsFunc(c.PathsOf(m.System), func(path string) bool {
		name := c.Name(m, path)
		return c.Match(name) || m.Callers == CPUCallers && c.Match(CPUName(name))
	})
}

// PathsOf returns the paths in the names of the metrics that depend on sys.
func (c Filter) PathsOf(sys *System) []string {
	if sys.IsKith() || sys.Name == Baseline || len(c.Paths) == 0 {
		return []string{sys.Path}
	}
	return c.Paths
}

// WithStableLeader calls do with a node that has the role, and repeats that if the leader has
// changed meanwhile, even if do has failed. The cluster must not be paused.
func (c *System) WithStableLeader(role Variant, do func(node int) error) error {
	for range 3 {
		leader, err := c.Cluster.Leader()
		if err != nil {
			return err
		}
		node := leader
		if role == Follower {
			node = c.Cluster.Follower(leader)
		}
		failure := do(node)
		now, err := c.Cluster.Leader()
		if err != nil || now == leader {
			return errors.Join(failure, err)
		}
		Progress("  %s: the leader changed from %d to %d, repeating (error: %v)", c.Name, leader, now, failure)
	}
	return fmt.Errorf("%s: the leader changed during each of three measurements", c.Name)
}

// MeasureRounds measures the cases of each system and adds the samples to the report. The cases of a
// system must have the same operation and variant. Clusters are paused before and after their turn.
//
// The speed of a machine varies from second to second. So the systems take turns for each number of
// callers, and the report takes ratios round by round.
func (r *Report) MeasureRounds(rounds int, systems []*System, cases func(*System) []Case, measure func(Case) (*Sample, error)) error {
	byCallers := make(map[int][]Case)
	for _, sys := range systems {
		for _, c := range cases(sys) {
			byCallers[c.Callers] = append(byCallers[c.Callers], c)
		}
	}

	for _, callers := range slices.Sorted(maps.Keys(byCallers)) {
		for round := range rounds {
			for _, c := range InTurns(round, byCallers[callers]) {
				Progress("%s %s, round %d of %d: %s%s", c.Op, c.Variant, round+1, rounds, c.System.Name, c.System.Path)
				if err := r.measure(c, measure); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// InTurns returns the order of a round. Every other one is reversed, so that a machine that becomes
// faster or slower favours no system.
func InTurns[T any](round int, all []T) []T {
	order := slices.Clone(all)
	if round%2 == 1 {
		slices.Reverse(order)
	}
	return order
}

func (r *Report) measure(c Case, measure func(Case) (*Sample, error)) error {
	if err := c.System.Cluster.Resume(); err != nil {
		return err
	}
	s, err := measure(c)
	if err != nil {
		return err
	}

	if s.Failed > 0 {
		Progress("  %d operations of %s failed, the first with: %s", s.Failed, c.System.Name, s.Error)
	}
	Progress("  c=%d: %.0f/s, p50 %s, p99 %s", c.Callers, s.Rate(), FormatDuration(s.P50()), FormatDuration(s.P99()))
	r.Add(c, s)
	return c.System.Cluster.Pause()
}
