package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
)

var (
	// A scheduled call is two minutes late, or was skipped.
	jobOverdue = kind{"job-overdue", warning, aboutNodes, 0}
	// The last call of a scheduled job has failed.
	jobFails = kind{"job-fails", warning, aboutNodes, 0}
	// An outage has left a fire time without a call. The notice ends at the job's next fire time.
	jobMissed = kind{"job-missed", notice, aboutNodes, 0}
)

const (
	// maxJobLateness is how late a call may be without a warning. It allows for a takeover, and for
	// a leader that has not noticed a new fire time yet.
	maxJobLateness = 2 * time.Minute
	// maxJobFindings keeps the status small when thousands of jobs share a fault.
	maxJobFindings = 10
)

// Job is a job of package cron.
type Job struct {
	Name, Function string
	HasLeader      bool
	Due            time.Time     // the next fire time
	Late           time.Duration // since its call should have begun; negative before
	Skipped        bool          // the last fire time had no call
	Missed         time.Time     // the first fire time missed in an outage; zero once the job is on time
	Error          string        // of the last call
}

// hasDefaultName reports whether the job's name consists of the function's name and a hash. The
// hash changes when the job changes.
func (j Job) hasDefaultName() bool {
	hash, ok := strings.CutPrefix(j.Name, j.Function+"-")
	return ok && len(hash) == 8 && strings.Trim(hash, "0123456789abcdef") == ""
}

// jobs reports the scheduled calls that were not made, or have failed.
func (d *diagnosis) jobs(jobs []Job) {
	called := make(map[string]bool)
	for _, j := range jobs {
		called[j.Function] = called[j.Function] || j.HasLeader
	}

	overdue, failed, missed := 0, 0, 0
	for _, j := range jobs {
		if !j.HasLeader && called[j.Function] && j.hasDefaultName() {
			continue // a new schedule or new arguments have replaced it
		}

		if !j.Missed.IsZero() && missed < maxJobFindings {
			missed++
			d.add(jobMissed, "", "job %s has missed its call of %s, because no node could make it in time", j.Name, j.Missed.Format(time.RFC3339)).
				of(j.Name).
				remedy("make the call yourself if you need it; only the latest call within catch_up is caught up")
		}

		switch {
		case j.Late > maxJobLateness && overdue < maxJobFindings:
			overdue++
			f := d.add(jobOverdue, "", "job %s has not made its call of %s", j.Name, j.Due.Format(time.RFC3339)).of(j.Name)
			if j.HasLeader {
				f.remedy("check the clock and the log of its leader, which you find with").run("kith cron")
			} else {
				f.remedy("start a node that has the job or, if you have removed it, run").run("kith rm %s", phrase.Word("cron/"+j.Name))
			}
		case j.Skipped && overdue < maxJobFindings:
			overdue++
			d.add(jobOverdue, "", "job %s has skipped a call, because an earlier one was still running", j.Name).
				of(j.Name).
				remedy("give it a longer interval or a shorter time limit, or let its calls overlap")
		case j.Error != "" && failed < maxJobFindings:
			failed++
			d.add(jobFails, "", "the last call of job %s has failed", j.Name).
				of(j.Name).
				because(fmt.Sprintf("%.200q", j.Error)).
				remedy("list all jobs with").run("kith cron")
		}
	}
}
