package cron

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/filewatch"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// pollInterval is the time between two checks of a crontab while there are no notifications.
	pollInterval = time.Second

	// settleTime is how long a crontab that is written in place must stay the same. It is long,
	// because the first lines of a crontab are a valid crontab.
	settleTime = 2 * time.Second
)

// AddFile adds the jobs of a crontab, and follows its changes until ctx or the node ends, or until
// [Schedule.Stop]. It blocks only while it reads the file, and fails if that fails. The options
// apply to all lines that do not say otherwise. [Add] says what becomes of running calls.
//
// A job is a line with a schedule, "|", and a call in JSON. # begins a comment. A line CRON_TZ=ZONE
// sets the time zone of the jobs below it; other lines of the form NAME=VALUE are ignored.
//
//	# minute hour day month weekday | call
//	0 3 * * * | {"func": "backup", "args": {"to": "s3"}}
//	CRON_TZ=Europe/Berlin
//	0 9 * * MON-FRI | {"func": "report", "timeout": "10m"}
//
// Fields of a call are "func" and, optionally, "args"; the options of this package, "name",
// "timeout", "catch_up" (durations such as "90s"), "delay" (a duration, or milliseconds), "overlap"
// and "at_least_once" (true); and "user" and "source", which are ignored. The file is UTF-8 or
// UTF-16 with any line ends, of at most [MaxFileSize] bytes.
//
// [Schedule.Problems] and the [Logger] report each invalid line; the other lines apply. A line that
// an edit makes invalid keeps its previous job. While the file is missing, empty or ends within a
// line, all former jobs stay scheduled. To remove all jobs, leave a comment in the file. Changes do
// not affect calls in progress. They apply at once if a rename replaces the file, and otherwise
// when it has stayed the same for two seconds.
//
// If an invalid line has no "name", its previous job is the most similar job that the edit has
// removed from the file.
func AddFile(ctx context.Context, node Node, path string, options ...Option) (*Schedule, error) {
	text, err := readText(path)
	if err != nil {
		return nil, fmt.Errorf("cron: %w", err)
	}

	c := &crontab{
		Schedule: newSchedule(ctx, node),
		path:     path,
		options:  withDefaultsOf(node, options),
		entries:  make(map[string]*entry),
	}
	c.log = c.logger()
	c.apply(text)
	c.start(func() { c.follow(text) })
	return c.Schedule, nil
}

// crontab is a file whose jobs are scheduled.
type crontab struct {
	*Schedule
	path    string
	options []Option
	log     *slog.Logger

	lines   []line            // the lines that were last applied
	faults  []string          // the errors in the text that was last read
	entries map[string]*entry // by the job's name
}

// entry is a job while it is scheduled, and until its last call has ended.
type entry struct {
	job  *job
	text string // the text of the job's line, which may have become invalid

	removed bool
	remove  context.CancelFunc
	ended   chan struct{}
}

func (c *crontab) logger() *slog.Logger {
	var j job
	for _, o := range c.options {
		if o != nil {
			o(&j)
		}
	}
	return j.log
}

// follow applies changes of the file.
func (c *crontab) follow(applied []byte) {
	file := filewatch.File{
		Paths: []string{c.path}, FastPoll: pollInterval,
		Read:   c.read,
		Known:  &filewatch.Content{Data: applied},
		Settle: settleTime,
	}

	for content := range filewatch.Follow(c.scheduling, file) {
		if content.Err != nil {
			const problem = "the crontab cannot be read; its jobs stay scheduled"
			c.log.Warn(problem, "error", content.Err)
			c.problems.setFile([]string{problem + ": " + content.Err.Error()})
			continue
		}

		if !bytes.Equal(content.Data, applied) {
			applied = content.Data
			c.apply(applied)
		}
		c.problems.setFile(c.faults)
	}
}

func (c *crontab) read() filewatch.Content {
	if err := filewatch.CheckRegular(c.path); err != nil {
		return filewatch.Content{Err: err}
	}

	text, err := readText(c.path)
	return filewatch.Content{Data: text, Err: err}
}

// apply schedules the jobs of text instead of the former ones.
func (c *crontab) apply(text []byte) {
	lines := parseCrontab(text, c.options)
	maps.DeleteFunc(c.entries, func(_ string, e *entry) bool { return e.removed && wakeup.IsClosed(e.ended) })
	scheduled := slices.ContainsFunc(slices.Collect(maps.Values(c.entries)), func(e *entry) bool { return !e.removed })

	if scheduled && !isComplete(text, lines) {
		c.log.Warn("the crontab is incomplete; its former jobs stay scheduled", "file", c.path)
		c.faults = []string{fmt.Sprintf("the crontab %s is empty or ends within a line; its former jobs stay scheduled", c.path)}
		c.report(lines, nil)
		return
	}

	kept := keptJobs(c.lines, lines, c.entries)
	jobs := c.replaceJobs(lines, kept)
	c.lines, c.faults = lines, nil
	c.log.Info("crontab applied", "file", c.path, "jobs", jobs, "invalid", c.report(lines, kept))
}

// report makes the faults of lines known, and returns their number.
func (c *crontab) report(lines []line, kept map[int]string) (invalid int) {
	for _, l := range lines {
		if l.warning != nil {
			c.log.Warn("doubtful line in the crontab", "warning", &LineError{c.path, l.number, l.warning})
		}
		if l.err == nil {
			continue
		}

		var err error = &LineError{c.path, l.number, l.err}
		if name, ok := kept[l.number]; ok {
			err = fmt.Errorf("%w; its previous job %s stays scheduled until this node restarts", err, name)
		}
		c.log.Warn("invalid line in the crontab", "error", err)
		c.faults = append(c.faults, "invalid line in the crontab: "+err.Error())
		invalid++
	}

	c.problems.setFile(c.faults)
	return invalid
}

// replaceJobs schedules the jobs of lines and the jobs in kept, and returns their number.
func (c *crontab) replaceJobs(lines []line, kept map[int]string) int {
	wanted := make(map[string]line)
	for _, l := range lines {
		if l.job != nil {
			wanted[l.job.name] = l
		} else if name, ok := kept[l.number]; ok {
			wanted[name] = l
		}
	}

	for name, e := range c.entries {
		if l, ok := wanted[name]; !ok || l.job != nil && !l.job.equal(e.job) {
			e.removed = true
			e.remove()
		}
	}
	for name, l := range wanted {
		if e := c.entries[name]; e == nil || e.removed {
			c.entries[name] = c.startJob(l.job, e)
		}
		c.entries[name].text = l.text
	}
	return len(wanted)
}

// startJob schedules a job as soon as the former job of that name has ended.
func (c *crontab) startJob(j *job, former *entry) *entry {
	scheduling, remove := context.WithCancel(c.scheduling)
	e := &entry{job: j, remove: remove, ended: make(chan struct{})}
	c.wg.Go(func() {
		defer close(e.ended)
		defer remove()
		if former != nil {
			<-former.ended
		}
		c.run(scheduling, j)
	})
	return e
}
