package jobs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

const (
	defaultLease = time.Minute
	defaultWait  = 5 * time.Second
	minWait      = time.Second // an assignment takes two commits, even if a job is waiting
	maxWait      = time.Minute
	// maxTakers limits the calls of take that wait on one node.
	maxTakers = 4096
	// cleanUpTime limits the writes of a take whose wait has ended.
	cleanUpTime = 5 * time.Second
)

// Offer returns a worker that runs no jobs, but lets programs in other languages use the queue. Pass
// it to the method Work of package replica, or call [Worker.Run]. While it runs, the node offers four
// functions, which plain ZeroMQ sockets and POST /functions/FUNCTION can call with JSON:
//
//	NAME.add     {"args": …, "id": "v17", "delay_seconds": 60, "key": "prod", "limit": 2}
//	             → {"id": "v17"}
//	NAME.take    {"lease_seconds": 60, "wait_seconds": 5}
//	             → {"id": "v17", "args": …, "attempt": 1, "token": 81, "lease": "…"}, or null
//	NAME.renew   {"lease": "…"}
//	             → {"held": true}
//	NAME.finish  {"lease": "…", "error": "why", "give_up": false}
//	             → {"held": true}
//
// Only args and lease are required. take shows its defaults, which 0 also selects, and waits from a
// second to a minute for a job. A finish without an error is a success. held is false if the job was
// canceled, has already finished, or has lost its lease. The errors of add have the codes "exists",
// "full" and "bad request".
//
// The job is yours until the lease has passed since you sent the take, or a renew whose reply was true.
// Stop working then, because another worker may get the job. A lease does not depend on a node, so you
// can renew and finish through any node, also after a deploy.
func (q *Queue[T]) Offer() *Worker {
	w := newWorker(q.base, 0)
	o := offer{q.base, w.stopping, func(args []byte) error {
		_, _, err := lossless.Decode[T](args)
		return err
	}}
	w.offer = o.begin
	return w
}

// offer serves the workers outside the cluster. Each take is a worker with one slot, which ends with
// its job. Its ID is the name of the lease.
type offer struct {
	*queue
	stopping  context.Context
	checkArgs func([]byte) error
}

type (
	addRequest struct {
		Args  json.RawMessage `json:"args"`
		ID    *string         `json:"id"`
		Delay float64         `json:"delay_seconds"`
		Key   string          `json:"key"`
		Limit int             `json:"limit"`
	}
	addReply struct {
		ID string `json:"id"`
	}
	takeRequest struct {
		Lease float64 `json:"lease_seconds"`
		Wait  float64 `json:"wait_seconds"`
	}
	takeReply struct {
		ID      string          `json:"id"`
		Args    json.RawMessage `json:"args"`
		Attempt int             `json:"attempt"`
		Token   kv.Revision     `json:"token"`
		Lease   string          `json:"lease"`
	}
	renewRequest struct {
		Lease string `json:"lease"`
	}
	finishRequest struct {
		Lease  string  `json:"lease"`
		Error  *string `json:"error"`
		GiveUp bool    `json:"give_up"`
	}
	leaseReply struct {
		Held bool `json:"held"`
	}
)

func (o offer) begin() (withdraw func(), err error) {
	var offered []string
	withdraw = func() {
		for _, name := range offered {
			o.node.Unhandle(name)
		}
	}

	functions := []struct {
		name    string
		handler transport.Handler
	}{{"add", strict(o.add)}, {"finish", strict(o.finish)}, {"renew", strict(o.renew)}, {"take", strict(o.take)}}
	for _, f := range functions {
		name := o.Name() + "." + f.name
		if err := o.node.Handle(name, f.handler, transport.Concurrency(maxTakers)); err != nil {
			withdraw()
			return nil, err
		}
		offered = append(offered, name)
	}
	return withdraw, nil
}

// strict is like transport.TypedHandler, but refuses unknown fields: a finish whose "error" is
// misspelled must not count as a success.
func strict[Request, Reply any](fn func(context.Context, Request) (Reply, error)) transport.Handler {
	return func(ctx context.Context, m transport.Message) (transport.Message, error) {
		var request Request
		if len(m.Body) > 0 {
			if err := lossless.DecodeKnown(m.Body, &request); err != nil {
				return transport.Message{}, transport.Coded(transport.CodeBadRequest, err)
			}
		}

		reply, err := fn(ctx, request)
		switch {
		case errors.Is(err, ErrExists):
			err = transport.Coded("exists", err)
		case errors.Is(err, ErrFull):
			err = transport.Coded("full", err)
		case errors.Is(err, kv.ErrInvalid), errors.Is(err, kv.ErrTooLarge):
			err = transport.Coded(transport.CodeBadRequest, err)
		}
		if err != nil {
			return transport.Message{}, err
		}
		body, err := json.Marshal(reply)
		return transport.Message{Body: body}, err
	}
}

// seconds converts a field of a request.
func seconds(field string, s float64) (time.Duration, error) {
	const most = 1e9 // a time.Duration can hold a sum of these
	if s < 0 || s > most {
		return 0, fmt.Errorf("%w: %s is %g, and must be from 0 to %g", kv.ErrInvalid, field, s, most)
	}
	return time.Duration(s * float64(time.Second)), nil
}

func (o offer) add(ctx context.Context, r addRequest) (addReply, error) {
	delay, err := seconds("delay_seconds", r.Delay)
	if err != nil {
		return addReply{}, err
	}
	if err := cmp.Or(jobstore.CheckArgs(r.Args), o.checkArgs(r.Args)); err != nil {
		return addReply{}, transport.Coded(transport.CodeBadRequest, err)
	}

	id, err := o.Add(ctx, jobstore.Addition{ID: r.ID, Args: r.Args, Delay: delay, Limit: jobstore.LimitOf(r.Key, r.Limit)})
	return addReply{id}, err
}

func (o offer) take(ctx context.Context, r takeRequest) (*takeReply, error) {
	lease, leaseErr := seconds("lease_seconds", r.Lease)
	wait, waitErr := seconds("wait_seconds", r.Wait)
	if err := cmp.Or(leaseErr, waitErr); err != nil {
		return nil, err
	}
	lease = max(cmp.Or(lease, defaultLease), time.Millisecond)
	wait = min(max(cmp.Or(wait, defaultWait), minWait), maxWait)

	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer context.AfterFunc(o.stopping, cancel)()
	if !o.await(waiting, string(o.Keys), o.MayHaveWaiting) { // so an idle queue writes nothing
		return nil, nil
	}

	// Until it has a job, the worker also ends with this node.
	writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait+cleanUpTime)
	defer cancel()
	id, info := newWorkerID(), jobstore.Worker{Slots: 1, LeaseMs: lease.Milliseconds()}
	alive := kv.OpSet(o.Alive(id), nil, kv.Ephemeral(), kv.TTL(wait+cleanUpTime))
	if _, err := o.node.KV().Commit(writing, kv.Txn().Then(jobstore.Borrow(), alive, kv.OpSet(o.Info(id), jobstore.Encode(info)))); err != nil {
		return nil, err
	}

	var job *run
	o.await(waiting, o.Run(id, ""), func(keys jobstore.Reader) bool {
		job = o.runOf(keys, id)
		return job != nil
	})
	if job != nil && ctx.Err() == nil {
		if reply, err := o.renew(writing, renewRequest{id}); err == nil && reply.Held {
			return &takeReply{job.job.ID, job.job.Args, job.attempt(), job.token, id}, nil
		}
	}
	return nil, o.dismiss(writing, id, info)
}

// dismiss ends a worker that has not been told of a job. The leader takes back a job that it has
// assigned meanwhile, and counts nothing against it.
func (o offer) dismiss(ctx context.Context, id string, info jobstore.Worker) error {
	info.Stopping = true
	txn := kv.Txn().If(kv.IfExists().Of(o.Alive(id)))
	_, err := o.node.KV().Commit(ctx, txn.Then(jobstore.Borrow(), kv.OpDelete(o.Alive(id)), kv.OpSet(o.Info(id), jobstore.Encode(info))))
	return err
}

// await blocks until ok holds for this node's copy of the keys, and reports whether it does. It looks
// again after each change below prefix, until ctx ends.
func (o offer) await(ctx context.Context, prefix string, ok func(jobstore.Reader) bool) (holds bool) {
	changed, unsubscribe := o.node.Sys().Subscribe(prefix)
	defer unsubscribe()
	for {
		_ = o.node.Sys().View(func(m *state.Machine) { holds = ok(m) }) // without a state, it waits
		if holds {
			return true
		}
		if _, err := replica.Wait(ctx, o.node.Sys(), changed); err != nil {
			return false
		}
	}
}

// runOf returns the job of an outside worker, or nil.
func (o offer) runOf(keys jobstore.Reader, worker string) *run {
	for id := range o.Runs(keys, worker) {
		return o.loadRun(keys, worker, id)
	}
	return nil
}

// lookUp returns the job and the time of a lease. The job is nil if the lease has ended.
func (o offer) lookUp(ctx context.Context, lease string) (job *run, ttl time.Duration, err error) {
	if lease == "" {
		return nil, 0, fmt.Errorf("%w: the request has no lease; pass the one that take has returned", kv.ErrInvalid)
	}
	err = o.Read(ctx, func(m *state.Machine) {
		item, _ := m.Get(o.Info(lease))
		if ttl = time.Duration(jobstore.Decode[jobstore.Worker](item.Value).LeaseMs) * time.Millisecond; ttl > 0 {
			job = o.runOf(m, lease)
		}
	})
	return job, ttl, err
}

func (o offer) renew(ctx context.Context, r renewRequest) (leaseReply, error) {
	job, ttl, err := o.lookUp(ctx, r.Lease)
	if job == nil || job.gone {
		return leaseReply{}, err
	}
	txn := kv.Txn().If(job.fence(), kv.IfExists().Of(o.Alive(r.Lease)))
	result, err := o.node.KV().Commit(ctx, txn.Then(jobstore.Borrow(), kv.OpSet(o.Alive(r.Lease), nil, kv.TTL(ttl))))
	return leaseReply{result.Succeeded}, err
}

func (o offer) finish(ctx context.Context, r finishRequest) (leaseReply, error) {
	job, _, err := o.lookUp(ctx, r.Lease)
	if job == nil {
		return leaseReply{}, err
	}

	switch {
	case r.GiveUp && r.Error != nil:
		job.result = fmt.Errorf("%w: %s", ErrGiveUp, *r.Error)
	case r.GiveUp:
		job.result = ErrGiveUp
	case r.Error != nil:
		job.result = errors.New(*r.Error)
	}
	err = o.queue.finish(ctx, kv.Txn().Then(kv.OpDelete(o.Alive(r.Lease)), kv.OpDelete(o.Info(r.Lease))), []*run{job})
	return leaseReply{!job.gone}, err
}
