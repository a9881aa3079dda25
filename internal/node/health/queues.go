package health

import (
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/kithtype"
)

var (
	// Jobs of a queue have waited for a minute, and no worker takes them.
	jobsWithoutWorkers = kind{"jobs-without-workers", warning, aboutNodes, 0}
	// A queue has jobs that do not run again until you retry them.
	jobsSetAside = kind{"jobs-set-aside", warning, aboutNodes, 0}
	// A queue of jobs uses nine tenths of its limit.
	jobsNearlyFull = kind{"jobs-nearly-full", warning, aboutNodes, 0}
)

// maxWorkerAbsence allows for the restart of a queue's only worker.
const maxWorkerAbsence = time.Minute

// queues reports the queues of package jobs that need attention.
func (d *diagnosis) queues(queues []kithtype.JobQueue) {
	reported := 0
	for _, q := range queues {
		unserved := q.Workers == 0 && q.Oldest > maxWorkerAbsence
		full := q.Bytes >= q.MaxBytes-q.MaxBytes/10
		if unserved {
			d.add(jobsWithoutWorkers, "", "the queue %q has %s, and no worker", q.Name, phrase.Count(q.Waiting, "waiting job")).
				of(q.Name).
				remedy("start a worker, or check the name of the queue with").run("kith jobs")
		}
		if q.SetAside > 0 {
			d.add(jobsSetAside, "", "the queue %q has set %s aside", q.Name, phrase.Count(q.SetAside, "job")).
				of(q.Name).
				remedy("fix the cause, and retry or cancel them; you find their errors with").run("kith jobs -- %s", phrase.Word(q.Name))
		}
		if full {
			d.add(jobsNearlyFull, "", "the queue %q uses %s of %s, and refuses new jobs when it is full", q.Name, phrase.Size(q.Bytes), phrase.Size(q.MaxBytes)).
				of(q.Name).
				remedy("add workers, cancel jobs, lower Options.Remember, or raise Options.MaxBytes")
		}

		if unserved || q.SetAside > 0 || full {
			if reported++; reported == maxJobFindings {
				return
			}
		}
	}
}
