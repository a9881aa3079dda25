// Package jobs is a durable queue of background jobs, stored in the cluster's keys.
//
//	deploys := jobs.New[Deploy](r.Node(), "deploys", jobs.Options{})
//	r.Work(deploys.Worker(4, func(ctx context.Context, j *jobs.Job[Deploy]) error {
//		j.Txn.Then(results.OpSet(j.ID, "ok")) // commits with the success, once
//		return deploy(ctx, j.Args)            // an error retries the job
//	}))
//
//	id, err := deploys.Add(ctx, d, jobs.ID("v17"), jobs.Limit(d.Env, 2))
//
// A job runs at least once, and on one worker at a time. Its writes in [Job.Txn] take effect once.
// Anything else that it does can happen again, so it must be safe to repeat.
//
// One worker of a queue also leads it, and gives the oldest jobs to workers with free slots. A
// worker whose jobs take less than 25 ms gets up to 128 more in advance, and returns them if one
// has to wait for 100 ms.
//
// # Failures
//
// If the function returns an error or panics, the job runs again after a pause, which doubles from
// a second to an hour. After [Options].Failures failures, the job is set aside: it stays in the queue
// with its error, until [Queue.Retry] or [Queue.Cancel].
//
// A failure that the cluster cannot store does not count. If the quota is full and failures have used
// their share of its reserve, the job goes to the end of the queue. A job that is larger than a
// lowered value_bytes runs again after about a minute. It could not record a crash, so from its first run
// on it waits like a job that has crashed twice, until the limit is raised again.
//
// # Crashes
//
// A job may be the reason why its worker has crashed. So all jobs of that worker are suspects, also
// those that it had in advance. They run again only when the cluster can lose another node and keep its
// majority, or after ten seconds.
// After its second crash, a job runs as the only suspect of its node, and always waits for a spare
// node, unless the cluster has fewer than three voters. After the fifth, it is set aside. Only workers
// in a voter's process can cost the majority, so other workers do not wait for a spare node.
//
// A job can also freeze its machine, so an expired session or lease counts as a crash from the second
// time on. A drain or a stop counts against no job.
//
// # New versions of a program
//
// Arguments are stored as JSON, by the rule of kv.JSON. A worker does not run a job that has a field
// which its type lacks, but leaves it to a newer worker. If no worker knows the field for ten minutes,
// the job is set aside.
package jobs
