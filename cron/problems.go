package cron

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// maxProblems limits the result of Problems.
const maxProblems = 10

// Problems describes what this node cannot schedule: invalid lines of the crontab, a crontab that
// cannot be read, and jobs that a clock or the limits of the cluster hinder. It returns the first ten
// problems and the number of the others. Failed calls are not among them: see [Status].
//
// The node's status has them, too. Problems does not block, and is safe for concurrent use.
func (s *Schedule) Problems() []string {
	all := s.problems.all()
	if more := len(all) - maxProblems; more > 0 {
		all = append(all[:maxProblems], fmt.Sprintf("there are %d more problems with scheduled calls", more))
	}
	return all
}

// problems holds the current problems of a schedule.
type problems struct {
	mu     sync.Mutex // guards the fields below
	ofFile []string
	ofJobs map[*job]string
}

func (p *problems) all() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Concat(p.ofFile, slices.Sorted(maps.Values(p.ofJobs)))
}

func (p *problems) setFile(all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ofFile = all
}

func (p *problems) set(j *job, format string, args ...any) {
	text := fmt.Sprintf(format, args...)

	p.mu.Lock()
	_, known := p.ofJobs[j]
	if p.ofJobs == nil {
		p.ofJobs = make(map[*job]string)
	}
	p.ofJobs[j] = text
	p.mu.Unlock()

	if !known {
		j.log.Warn("job is hindered", "job", j.name, "problem", text)
	}
}

func (p *problems) clear(j *job) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.ofJobs, j)
}
