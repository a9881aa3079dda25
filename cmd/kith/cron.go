package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"strings"
	"time"
	_ "time/tzdata" // for CRON_TZ= on systems without time zones

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cron"
)

// crontabFlag adds --crontab. A file that cannot be read is refused before the node starts.
func crontabFlag(f *pflag.FlagSet, path *string) {
	f.Func("crontab", "make the calls that this `file` schedules, once per cluster; see kith help crontab", func(text string) error {
		if *path != "" && *path != text {
			return errors.New("an agent has one crontab: put all jobs into one file")
		}
		*path = text
		if info, err := os.Stat(text); err != nil || !info.Mode().IsRegular() {
			return cmp.Or(err, errors.New("it must be a regular file, because it is read again after changes"))
		}
		_, err := cron.ReadFile(text)
		return err
	})
}

// followCrontab schedules the calls of a crontab, if there is one. When ctx ends, the calls that
// this node is running get the node's drain timeout to finish. stop cancels them and waits for
// their end.
func followCrontab(ctx context.Context, node *kith.Node, path string, log *slog.Logger) (stop func(), err error) {
	if path == "" {
		return func() {}, nil
	}

	schedule, err := cron.AddFile(context.WithoutCancel(ctx), node, path, cron.Logger(log))
	if err != nil {
		return nil, err
	}

	drained := make(chan struct{})
	forget := context.AfterFunc(ctx, func() {
		defer close(drained)
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), node.DrainTimeout())
		defer cancel()
		schedule.Drain(grace)
	})

	return func() {
		schedule.Stop()
		if !forget() {
			<-drained
		}
	}, nil
}

func (a *app) cronCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cron",
		GroupID: groupMessages,
		Short:   "list scheduled calls",
		Long: `Lists the jobs of the cluster with their next fire time and their last call: when it
began, which node ran the function, how long it took, and the result. Times are UTC.

Agents with --crontab FILE make the calls in that file. Give the same file to several:
each call is made once, by one of them. A line has a schedule, "|", and a call in JSON:

  # minute hour day month weekday | call
  0 3 * * *       | {"func": "backup", "args": {"to": "s3"}}
  @hourly         | {"func": "cleanup"}
  CRON_TZ=Europe/Berlin
  0 9 * * MON-FRI | {"func": "report", "timeout": "10m"}

"kith help crontab" describes the file, the schedules, and what happens when nodes fail.`,
		Example: `  kith cron check /etc/kith/crontab
  kith agent --crontab /etc/kith/crontab
  kith cron
  kith cron --json | jq '.[] | select(.last.error)'`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(a.cronCheckCommand())
	return a.asksAgent(cmd, a.listJobs)
}

func (a *app) listJobs(ctx context.Context, c *client.Client, _ []string) error {
	jobs := []cron.Status{}
	t := newTable("JOB", "SCHEDULE", "NEXT", "LAST", "NODE", "TOOK", "RESULT")
	for after := ""; ; {
		page, err := c.List(ctx, cron.Prefix, after, 0)
		if err != nil {
			return err
		}
		for _, e := range page.Entries {
			var job cron.Status
			if err := json.Unmarshal(e.Value, &job); err != nil {
				a.note("kith: the key %s is not the status of a job: %v", e.Key, err)
				continue
			}
			job.Name = cmp.Or(job.Name, strings.TrimPrefix(e.Key, cron.Prefix)) // the record omits the name when the quota is reached
			jobs = append(jobs, job)
			last := cmp.Or(job.Last, new(cron.Run))
			took := "-"
			if !last.Ended.IsZero() {
				took = span(last.Ended.Sub(last.Started))
			}
			t.add(job.Name, job.Schedule, utc(job.Next), utc(last.FireTime), orDash(last.Node), took, jobResult(job))
		}
		if after = page.Next; after == "" {
			break
		}
	}
	return a.print(jobs, func() { a.printTable(t) })
}

func utc(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.DateTime)
}

// jobResult describes the result of a job's last call.
func jobResult(job cron.Status) cell {
	switch last := job.Last; {
	case !job.Missed.IsZero() && (last == nil || last.Error == "" && !last.Running() && job.Missed.After(last.FireTime)):
		return cell{"missed " + utc(job.Missed), doubt}
	case last == nil:
		return cell{text: "-"}
	case last.Running() && job.Skipped.After(last.FireTime):
		return cell{"running; skipped " + utc(job.Skipped), doubt}
	case last.Running():
		return cell{"running", good}
	case last.Error != "":
		return cell{"failed: " + last.Error, bad}
	default:
		return cell{text: cmp.Or(last.Result, "ok")}
	}
}
