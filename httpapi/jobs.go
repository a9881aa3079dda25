package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/kithtype"
)

const (
	defaultListedJobs = 100
	maxListedJobs     = 1000
)

// listedStates are the values of the parameter state.
var listedStates = []kithtype.JobState{"", kithtype.JobWaiting, kithtype.JobDelayed, kithtype.JobRunning, kithtype.JobSetAside}

// jobQueues serves /jobs.
func (h *Handler) jobQueues(w http.ResponseWriter, r *http.Request) error {
	if _, err := h.readShards(r, parse(r, "timeout", "stale")); err != nil {
		return err
	}
	queues, err := jobstore.Freeze(h.node.Sys())
	if err != nil {
		return notDone(err)
	}
	return reply(w, client.JobQueues{Queues: orEmpty(slices.Collect(queues.Summaries()))})
}

// jobQueue serves /jobs/{name}.
func (h *Handler) jobQueue(w http.ResponseWriter, r *http.Request) error {
	q := jobstore.Open(h.node.Sys(), h.node.KV(), keyOf(r), nil)
	switch {
	case q.Err != nil:
		return notDone(q.Err)
	case r.Method == http.MethodPost:
		return h.addJob(w, r, q)
	case r.Method == http.MethodDelete:
		return changeJobs(w, r, q.Cancel, q.CancelSetAside)
	}
	return h.listJobs(w, r, q)
}

// retryJobs serves /retry-jobs/{name}.
func (h *Handler) retryJobs(w http.ResponseWriter, r *http.Request) error {
	q := jobstore.Open(h.node.Sys(), h.node.KV(), keyOf(r), nil)
	return changeJobs(w, r, q.Retry, q.RetrySetAside)
}

func (h *Handler) listJobs(w http.ResponseWriter, r *http.Request, q *jobstore.Queue) error {
	p := parse(r, "timeout", "stale", "id", "state", "after", "limit")
	state, limit := kithtype.JobState(p.text("state")), min(cmp.Or(p.number("limit"), defaultListedJobs), maxListedJobs)
	if !slices.Contains(listedStates, state) {
		p.fail("the parameter state is %q; want waiting, delayed, running or set-aside", state)
	}
	if _, err := h.readShards(r, p); err != nil {
		return err
	}
	queues, err := jobstore.Freeze(h.node.Sys())
	if err != nil {
		return notDone(err)
	}

	page := client.Jobs{Jobs: []kithtype.Job{}}
	if p.values.Has("id") {
		job, err := q.Find(queues, p.text("id"))
		if err != nil {
			return notDone(err)
		}
		page.Jobs = append(page.Jobs, job)
		return reply(w, page)
	}

	for job := range q.List(queues, state, p.text("after")) {
		if uint64(len(page.Jobs)) == limit {
			page.Next = page.Jobs[limit-1].ID
			break
		}
		page.Jobs = append(page.Jobs, job)
	}
	return reply(w, page)
}

func (h *Handler) addJob(w http.ResponseWriter, r *http.Request, q *jobstore.Queue) error {
	p := parse(r, "timeout", "id", "delay", "key", "limit")
	a := jobstore.Addition{Limit: jobstore.LimitOf(p.text("key"), int(min(p.number("limit"), 1<<31-1))), Delay: p.duration("delay")}
	if p.values.Has("id") {
		a.ID = new(p.text("id"))
	}

	var err error
	if a.Args, err = h.readValue(&h.bodies, w, r, p); err != nil {
		return err
	}
	if err := jobstore.CheckArgs(a.Args); err != nil {
		return notDone(err)
	}
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	id, err := q.Add(ctx, a)
	if err != nil {
		return err
	}
	return reply(w, client.AddedJob{ID: id})
}

// changeJobs changes the job that the request names, or a page of the jobs that were set aside.
func changeJobs(w http.ResponseWriter, r *http.Request,
	one func(ctx context.Context, id string) error,
	setAside func(ctx context.Context, after string) (count int, next string, err error),
) error {
	p := parse(r, "timeout", "id", "state", "after")
	byID := p.values.Has("id")
	if byID == p.values.Has("state") || !byID && p.text("state") != string(kithtype.JobSetAside) {
		p.fail("name a job with id=ID, or all jobs that were set aside with state=set-aside")
	}
	ctx, err := p.context(r)
	if err != nil {
		return err
	}

	changed := client.ChangedJobs{Count: 1}
	if byID {
		err = one(ctx, p.text("id"))
	} else {
		changed.Count, changed.Next, err = setAside(ctx, p.text("after"))
	}
	if err != nil {
		return err
	}
	return reply(w, changed)
}
