package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kithtype"
)

// JobQueues is the reply to GET /jobs.
type JobQueues struct {
	// Queues describe the queues of package jobs, sorted by name.
	Queues []kithtype.JobQueue `json:"queues"`
}

// Jobs is the reply to GET /jobs/{name}.
type Jobs struct {
	// Jobs are sorted by ID.
	Jobs []kithtype.Job `json:"jobs"`
	// Next is the parameter after for the next page, "" on the last one.
	Next string `json:"next,omitempty"`
}

// AddedJob is the reply to POST /jobs/{name}.
type AddedJob struct {
	// ID identifies the job in its queue.
	ID string `json:"id"`
}

// ChangedJobs is the reply to DELETE /jobs/{name} and to POST /retry-jobs/{name}.
type ChangedJobs struct {
	// Count is the number of jobs that were canceled or retried.
	Count int `json:"count"`
	// Next is the parameter after for the next request, "" if no jobs are left.
	Next string `json:"next,omitempty"`
}

// JobQueues describes the queues of package jobs, sorted by name.
func (c *Client) JobQueues(ctx context.Context) ([]kithtype.JobQueue, error) {
	var reply JobQueues
	_, err := c.decode(ctx, request{op: "list queues of jobs", path: "/jobs", query: c.reading()}, &reply)
	return reply.Queues, err
}

// JobQueue is a queue of package jobs. Its methods block as the client's calls on keys do, and return
// the errors of package jobs, such as jobs.ErrNotFound. It is safe for concurrent use.
type JobQueue struct {
	client *Client
	name   string
}

// JobQueue returns the queue with this name. It does not block.
func (c *Client) JobQueue(name string) *JobQueue { return &JobQueue{c, name} }

// JobOptions are the options of [JobQueue.Add]. The zero value is valid.
type JobOptions struct {
	// ID names the job, as jobs.ID does. If it is empty, the agent generates one.
	ID string
	// Delay keeps the job from starting for this long.
	Delay time.Duration
	// Key and Limit let the job start only while fewer than Limit jobs with this key run.
	Key   string
	Limit int
}

// Add stores a job, and returns its ID. The agent does not know the type of the arguments, so it only
// checks that they are JSON. The queue has the options that its last worker had.
func (q *JobQueue) Add(ctx context.Context, args json.RawMessage, o JobOptions) (id string, err error) {
	query := url.Values{}
	if o.ID != "" {
		query.Set("id", o.ID)
	}
	if o.Delay > 0 {
		query.Set("delay", o.Delay.String())
	}
	if o.Key != "" || o.Limit != 0 {
		query.Set("key", o.Key)
		query.Set("limit", strconv.Itoa(o.Limit))
	}

	var reply AddedJob
	r := request{op: "add job to", name: q.name, method: http.MethodPost, path: namePath("/jobs/", q.name), query: query, body: args}
	_, err = q.client.decode(ctx, r, &reply)
	return reply.ID, err
}

// Get describes a job.
func (q *JobQueue) Get(ctx context.Context, id string) (kithtype.Job, error) {
	page, err := q.read(ctx, "get job", id, url.Values{"id": {id}})
	if err == nil && len(page.Jobs) != 1 {
		err = outcome.With("get job", id, errors.New("the reply does not have one job"), outcome.NotDone)
	}
	if err != nil {
		return kithtype.Job{}, err
	}
	return page.Jobs[0], nil
}

// List returns up to 100 jobs in one state whose IDs are greater than after. The empty state stands for
// all jobs that wait, are delayed or run. Jobs that have succeeded or were canceled cannot be listed.
func (q *JobQueue) List(ctx context.Context, state kithtype.JobState, after string) (Jobs, error) {
	return q.read(ctx, "list jobs of", q.name, url.Values{"state": {string(state)}, "after": {after}})
}

func (q *JobQueue) read(ctx context.Context, op, name string, query url.Values) (page Jobs, err error) {
	for parameter, values := range q.client.reading() {
		query[parameter] = values
	}
	_, err = q.client.decode(ctx, request{op: op, name: name, path: namePath("/jobs/", q.name), query: query}, &page)
	return page, err
}

// Cancel ends a job that waits, runs or was set aside.
func (q *JobQueue) Cancel(ctx context.Context, id string) error {
	_, err := q.change(ctx, q.canceling(id), url.Values{"id": {id}})
	return err
}

// Retry returns a job that was set aside to the end of the queue, or ends the delay of a job.
func (q *JobQueue) Retry(ctx context.Context, id string) error {
	_, err := q.change(ctx, q.retrying(id), url.Values{"id": {id}})
	return err
}

// CancelSetAside cancels all jobs that were set aside, and returns their number, also with an error.
func (q *JobQueue) CancelSetAside(ctx context.Context) (int, error) {
	return q.change(ctx, q.canceling(""), url.Values{"state": {string(kithtype.JobSetAside)}})
}

// RetrySetAside retries all jobs that were set aside, and returns their number, also with an error.
func (q *JobQueue) RetrySetAside(ctx context.Context) (int, error) {
	return q.change(ctx, q.retrying(""), url.Values{"state": {string(kithtype.JobSetAside)}})
}

func (q *JobQueue) canceling(id string) request {
	return request{op: "cancel job", name: id, method: http.MethodDelete, path: namePath("/jobs/", q.name)}
}

func (q *JobQueue) retrying(id string) request {
	return request{op: "retry job", name: id, method: http.MethodPost, path: namePath("/retry-jobs/", q.name)}
}

// change sends r until no jobs are left.
func (q *JobQueue) change(ctx context.Context, r request, query url.Values) (count int, err error) {
	for r.query = query; ; {
		var reply ChangedJobs
		_, err := q.client.decode(ctx, r, &reply)
		if err != nil && count > 0 {
			err = outcome.AtLeast(err, outcome.Unknown)
		}
		if count += reply.Count; err != nil || reply.Next == "" {
			return count, err
		}
		query.Set("after", reply.Next)
	}
}
