package main

import "github.com/spf13/cobra"

// crontabTopic returns the help topic on crontabs. It has the parts of package cron's documentation
// that operators of agents need.
func crontabTopic() *cobra.Command {
	return &cobra.Command{Use: "crontab", Short: "the file of scheduled calls", Long: `An agent with --crontab FILE makes the calls in that file. Give the same file to several
agents: each call is made once, and runs on any node that serves the function.
"kith cron check FILE" checks a file, and "kith cron" shows the last results.

A job is a line with a schedule, "|", and a call in JSON. # begins a comment.

  # minute hour day month weekday | call
  0 3 * * *       | {"func": "backup", "args": {"to": "s3"}}
  @hourly         | {"func": "cleanup"}
  CRON_TZ=Europe/Berlin
  0 9 * * MON-FRI | {"func": "report", "timeout": "10m"}

Schedules have five fields, as in Debian's cron. A field is *, a number, a name (MON,
January), a range (1-5, FRI-MON), a list (1,15) or a step (*/10, 5-55/10). Both 0 and 7
are Sunday. If neither day field begins with *, it is enough that one of them matches.
You can also write @hourly, @daily, @midnight, @weekly, @monthly, @yearly, @annually, or
"@every 90s", which fires at multiples of the interval since 1970. There is no @reboot.

Times are UTC. CRON_TZ=ZONE sets the time zone of the jobs below it, or of one job if it
stands before the schedule. Other lines of the form NAME=VALUE are ignored. A time that
daylight saving skips is moved by as much, such as 2:30 to 3:30. A time that occurs twice
counts once, unless the schedule includes every hour.

A call has these fields; only "func" is required:

  func           the function, as for "kith call"
  args           its arguments
  name           identifies the job. Without a name, a job whose schedule, function,
                 arguments or delay you change becomes another job
  timeout        cancels a call that takes longer; default "1h"
  delay          how long after the fire time to call, such as "30s"
  catch_up       how late a missed fire time may be caught up; default "1h"
  overlap        true: call even if the previous call still runs, instead of skipping
  at_least_once  true: repeat a call that a failure has interrupted, up to ten times

The function's own time limit applies, too: the report above needs
"kith serve report --timeout 10m".

By default a call is made at most once. If a node fails just before or during the call,
"kith cron" shows that, and the call is not repeated. An error of the function or a
timeout is never repeated. A call continues when the agent that has made it stops, unless
that agent also runs the function: then the call has the agent's --grace to finish.

If fire times were missed, because no agent ran or there was no majority, only the latest
one is caught up. A new or changed schedule catches up nothing. After a restore or a
recovery, only jobs with at_least_once catch up. Clocks may differ, or be set back, by up
to catch_up; beyond that, fire times may be repeated or missed.

Changes of the file apply at once if you rename a new file over it, and otherwise after
two seconds. They do not affect running calls. A line that an edit makes invalid keeps its
previous job. While the file is missing, empty or ends within a line, all jobs stay. To
remove all jobs, leave a comment in the file.

"kith status" and "kith doctor" report invalid lines. "kith doctor" and the metrics report
calls that are two minutes late, were skipped or have failed.`}
}
