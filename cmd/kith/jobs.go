package main

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
)

func (a *app) jobsCommand() *cobra.Command {
	var state, after string
	cmd := &cobra.Command{
		Use:     "jobs [QUEUE [ID]]",
		GroupID: groupLocks,
		Short:   "list, add, retry and cancel background jobs",
		Long: `Lists the queues of package jobs, with their counts and the time for which the oldest
waiting job has been due. With QUEUE, it also lists up to 100 jobs that were set aside,
and up to 100 others. With ID, it shows that job, with its arguments and last error.

The exit code is 8 if the queue or the job does not exist. For a queue that is named like
one of the commands below, write "--" first. For scheduled calls, see "kith cron".`,
		Example: `  kith jobs
  kith jobs mail --state running
  kith jobs mail order-17
  kith jobs retry mail --set-aside`,
		Args: cobra.MaximumNArgs(2),
	}
	cmd.Flags().StringVar(&state, "state", "", "list only the jobs in this `state`: waiting, delayed, running or set-aside")
	cmd.Flags().Func("after", "list the jobs after this `ID`", func(id string) error {
		after = id
		return nil
	})

	a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		if len(args) != 1 && state+after != "" {
			return usageError(errors.New("--state and --after are for the jobs of one queue: kith jobs QUEUE"))
		}
		if len(args) == 2 {
			return a.showJob(ctx, c.JobQueue(args[0]), args[1])
		}

		queues, err := c.JobQueues(ctx)
		if err != nil {
			return err
		}
		if len(args) == 0 {
			return a.print(client.JobQueues{Queues: queues}, func() { a.printJobQueues(queues...) })
		}

		i := slices.IndexFunc(queues, func(q kithtype.JobQueue) bool { return q.Name == args[0] })
		if i < 0 {
			return &exitError{exitAbsent, fmt.Errorf("there is no queue %q; `kith jobs` lists the queues", args[0])}
		}
		return a.showJobs(ctx, c.JobQueue(args[0]), queues[i], kithtype.JobState(state), after)
	})

	cmd.AddCommand(a.jobsAddCommand(), a.jobsRetryCommand(), a.jobsCancelCommand())
	return cmd
}

func (a *app) printJobQueues(queues ...kithtype.JobQueue) {
	if len(queues) == 0 {
		a.note("there is no queue of jobs")
		return
	}

	t := newTable("QUEUE", "WAITING", "DELAYED", "RUNNING", "SET ASIDE", "OLDEST", "WORKERS", "SLOTS", "SIZE")
	for _, q := range queues {
		aside := either[any](q.SetAside > 0, cell{fmt.Sprint(q.SetAside), bad}, 0)
		size := phrase.Size(q.Bytes) + " of " + phrase.Size(q.MaxBytes)
		t.add(q.Name, q.Waiting, q.Delayed, q.Running, aside, either(q.Waiting > 0, span(q.Oldest), "-"), q.Workers, q.Slots, size)
	}
	a.printTable(t)
}

func (a *app) showJobs(ctx context.Context, q *client.JobQueue, summary kithtype.JobQueue, state kithtype.JobState, after string) error {
	result := struct {
		Queue kithtype.JobQueue `json:"queue"`
		Jobs  []kithtype.Job    `json:"jobs"`
	}{summary, []kithtype.Job{}}

	states := []kithtype.JobState{state}
	if state == "" {
		states = []kithtype.JobState{kithtype.JobSetAside, ""}
	}
	for _, s := range states {
		page, err := q.List(ctx, s, after)
		if err != nil {
			return err
		}
		if result.Jobs = append(result.Jobs, page.Jobs...); page.Next != "" {
			defer a.note("more jobs follow; add %s--after %s", either(s == "", "", "--state "+string(s)+" "), phrase.Word(page.Next))
		}
	}

	return a.print(result, func() {
		if a.printJobQueues(summary); len(result.Jobs) == 0 {
			return
		}
		a.say("")
		a.printTable(jobTable(result.Jobs))
	})
}

// jobTable has a column for the keys of limits if a job has one.
func jobTable(jobs []kithtype.Job) *table {
	const keyColumn = 2
	hasKeys := slices.ContainsFunc(jobs, func(j kithtype.Job) bool { return j.Key != "" })
	head := []string{"ID", "STATE", "DUE", "WORKER", "FAILURES", "CRASHES", "ERROR"}
	if hasKeys {
		head = slices.Insert(head, keyColumn, "KEY")
	}

	t := newTable(head...)
	for _, j := range jobs {
		line, _, _ := strings.Cut(j.Error, "\n")
		row := []any{j.ID, string(j.State), dueText(j.Due), orDash(j.Worker), j.Failures, j.Crashes, orDash(fmt.Sprintf("%.100s", line))}
		if hasKeys {
			row = slices.Insert(row, keyColumn, any(orDash(j.Key)))
		}
		t.add(row...)
	}
	return t
}

func dueText(due time.Time) string {
	if due.IsZero() {
		return "-"
	}
	if wait := time.Until(due); wait > 0 {
		return "in " + span(wait)
	}
	return span(time.Since(due)) + " ago"
}

func (a *app) showJob(ctx context.Context, q *client.JobQueue, id string) error {
	j, err := q.Get(ctx, id)
	if err != nil {
		return jobError(err)
	}

	return a.print(j, func() {
		field := func(name string, value any, shown bool) {
			if shown {
				a.say("%-9s %v", name, value)
			}
		}
		field("id", j.ID, true)
		field("state", j.State, true)
		field("worker", j.Worker, j.Worker != "")
		field("due", dueText(j.Due), !j.Due.IsZero())
		field("limit", fmt.Sprintf("%d for the key %q", j.Limit, j.Key), j.Key != "")
		field("failures", j.Failures, j.Failures > 0)
		field("crashes", j.Crashes, j.Crashes > 0)
		field("args", compactJSON(j.Args), len(j.Args) > 0)
		field("error", j.Error, j.Error != "")
	})
}

// compactJSON returns valid JSON on one line.
func compactJSON(data []byte) string {
	value := jsontext.Value(slices.Clone(data))
	_ = value.Compact()
	return string(value)
}

// jobError adds the exit code to an error about a job.
func jobError(err error) error {
	switch {
	case errors.Is(err, jobstore.ErrNotFound):
		return &exitError{exitAbsent, err}
	case errors.Is(err, jobstore.ErrExists), errors.Is(err, jobstore.ErrEnded):
		return &exitError{exitConflict, err}
	}
	return err
}

func (a *app) jobsAddCommand() *cobra.Command {
	var o client.JobOptions
	var limit uint16
	cmd := &cobra.Command{
		Use:   "add QUEUE [JSON]",
		Short: "add a job",
		Long: `Adds a job with these arguments to QUEUE, and prints its ID. Without JSON, it reads the
arguments from standard input. The exit code is 7 if the queue has or remembers the ID.`,
		Example: `  kith jobs add mail '{"To": "ada@example.com"}'
  kith jobs add deploys '{"Env": "prod"}' --id v17 --delay 10m --key prod --limit 1`,
		Args: cobra.RangeArgs(1, 2),
	}
	cmd.Flags().StringVar(&o.ID, "id", "", "add the job only once, with this `ID`")
	timeFlag(cmd.Flags(), &o.Delay, "delay", "start the job no sooner than after this `time`")
	cmd.Flags().StringVar(&o.Key, "key", "", "the `key` whose running jobs --limit counts")
	numberFlag(cmd.Flags(), &limit, "limit", "start the job only while fewer than `n` jobs with its --key run")

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) (err error) {
		o.Limit = int(limit)
		if cmd.Flags().Changed("id") && o.ID == "" {
			return usageError(errors.New("--id is empty"))
		}
		if (o.Key == "") != (o.Limit == 0) || o.Limit < 0 {
			return usageError(errors.New("give --key together with a --limit of at least 1"))
		}

		var value []byte
		if len(args) == 2 {
			value = []byte(args[1])
		} else if value, err = a.inputValue(ctx, c); err != nil {
			return err
		}

		id, err := c.JobQueue(args[0]).Add(ctx, value, o)
		if err != nil {
			return jobError(err)
		}
		return a.print(client.AddedJob{ID: id}, func() { a.say("%s", id) })
	})
}

func (a *app) jobsRetryCommand() *cobra.Command {
	return a.changesJobs(&cobra.Command{
		Use:   "retry QUEUE [ID…]",
		Short: "run jobs again that were set aside",
		Long: `Returns jobs that were set aside to the end of QUEUE, with no failures. For a delayed job,
it ends the delay. A job that has killed its workers does so again.

The exit code is 8 if a job does not exist, and 7 if it has succeeded or was canceled.`,
		Example: `  kith jobs retry mail order-17
  kith jobs retry mail --set-aside`,
	}, "retried", (*client.JobQueue).Retry, (*client.JobQueue).RetrySetAside)
}

func (a *app) jobsCancelCommand() *cobra.Command {
	return a.changesJobs(&cobra.Command{
		Use:   "cancel QUEUE [ID…]",
		Short: "cancel jobs that wait, run or were set aside",
		Long: `Removes jobs from QUEUE. The function of a running job is told to stop; the command does
not wait for that.

The exit code is 8 if a job does not exist, and 7 if it has succeeded.`,
		Example: `  kith jobs cancel mail order-17
  kith jobs cancel mail --set-aside`,
	}, "canceled", (*client.JobQueue).Cancel, (*client.JobQueue).CancelSetAside)
}

// changesJobs completes a command that changes the named jobs, or all that were set aside.
func (a *app) changesJobs(cmd *cobra.Command, done string,
	one func(*client.JobQueue, context.Context, string) error,
	all func(*client.JobQueue, context.Context) (int, error),
) *cobra.Command {
	setAside := cmd.Flags().Bool("set-aside", false, "all jobs that were set aside")
	cmd.Args = cobra.MatchAll(cobra.MinimumNArgs(1), func(_ *cobra.Command, args []string) error {
		if *setAside == (len(args) > 1) {
			return errors.New("give either the IDs of jobs, or --set-aside")
		}
		return nil
	})

	return a.asksAgent(cmd, func(ctx context.Context, c *client.Client, args []string) (err error) {
		q, count := c.JobQueue(args[0]), 0
		if *setAside {
			count, err = all(q, ctx)
		}
		for _, id := range args[1:] {
			if err = one(q, ctx, id); err != nil {
				break
			}
			count++
		}

		if err != nil && count > 0 {
			a.note("%s %s before the error", done, phrase.Count(count, "job"))
		}
		if err != nil {
			return jobError(err)
		}
		return a.print(client.ChangedJobs{Count: count}, func() { a.say("%s %s", done, phrase.Count(count, "job")) })
	})
}

// pendingJobs counts the jobs in a state that have not ended or been set aside, and names their queues.
func pendingJobs(m *state.Machine) (count int, queues []string) {
	for q := range jobstore.FrozenOf(m).Summaries() {
		if n := q.Waiting + q.Delayed + q.Running; n > 0 {
			count, queues = count+n, append(queues, fmt.Sprintf("%d of %q", n, q.Name))
		}
	}
	return count, queues
}
