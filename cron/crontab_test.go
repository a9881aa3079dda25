package cron_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
)

// crontab is a file, and the log of the node that follows it.
type crontab struct {
	t    *testing.T
	path string
	log  lockedBuffer
}

type lockedBuffer struct {
	mu   sync.Mutex // guards text
	text strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func newCrontab(t *testing.T, text string) *crontab {
	c := &crontab{t: t, path: filepath.Join(t.TempDir(), "crontab")}
	c.write(text)
	return c
}

func (c *crontab) write(text string) {
	c.t.Helper()
	if err := os.WriteFile(c.path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *crontab) add(n *kith.Node) (*cron.Schedule, error) {
	return cron.AddFile(context.Background(), n, c.path, cron.Logger(slog.New(slog.NewTextHandler(&c.log, nil))))
}

// scheduled returns the names of the jobs that have a next fire time.
func (s *site) scheduled() string {
	s.t.Helper()
	var names []string
	for job, err := range kv.Typed[cron.Status](s.Nodes()[0].KV(), cron.Prefix, nil).All(s.t.Context()) {
		if err != nil {
			s.t.Fatal(err)
		}
		if !job.Value.Next.IsZero() {
			names = append(names, job.Key)
		}
	}
	return strings.Join(names, " ")
}

// TestCrontab: lines are scheduled, invalid ones reported; changes apply, but not those of a file that is being written.
func TestCrontab(t *testing.T) {
	file := newCrontab(t, `# comment

*/5 * * * * | {"func": "tick", "args": {"text": "a|b"}, "name": "a", "user": "tom", "source": "web"}
61 * * * *  | {"func": "tick"}
* * * * * {"func": "tick"}
* * * * * | {"func": "tick", "arguments": {}}
* * * * * | {"args": {}}
* * * * * | {"func": "tick"
* * * * * | {"func": "tick"} | {}
0 * * * *   | {"func": "tick", "name": "a"}
@hourly|{"func":"tick","name":"b","timeout":"10m","overlap":true}
`)
	s := &site{jobs: file.add}
	virtual(t, 1, s, func() {
		until("00:05:01")
		if begun := s.counted().begun; begun[`{"text":"a|b"} 2000-01-01T00:05:00Z`] != 1 || len(begun) != 1 {
			t.Errorf("the calls were %v", begun)
		}
		for _, words := range []string{
			"crontab:4: schedule", `crontab:5: no \"|\"`, `crontab:6: the call is not valid: json: unknown field \"arguments\"`, "crontab:7: no function",
			"crontab:8: the call is not valid: it is incomplete", "crontab:9: the call is not valid: text after the end", "crontab:10: line 3 has the same job, a",
		} {
			if strings.Count(file.log.String(), words) != 1 {
				t.Errorf("the log does not contain %q once:\n%s", words, &file.log)
			}
		}
		for _, step := range []struct {
			what, text, want string
		}{
			{"a line was added", "* 1 * * * | {\"func\": \"tick\", \"name\": \"c\"}\n* 1 * * * | {\"func\": \"tick\", \"name\": \"a\"}", "a c"},
			{"half a line", "* 1 * * * | {\"func\": \"tick\", \"name\": \"c\"}\n* 1 * * * | {\"func\": \"ti", "a c"},
			{"an empty file", "", "a c"},
			{"no file", "-", "a c"},
			{"no jobs", "#\n", ""},
			{"jobs again", "* 1 * * * | {\"func\": \"tick\", \"name\": \"a\"}\n", "a"},
		} {
			if step.text == "-" {
				os.Remove(file.path)
			} else {
				file.write(step.text)
			}
			time.Sleep(5 * time.Second)
			if got := s.scheduled(); got != step.want {
				t.Errorf("%s: %q are scheduled, want %q", step.what, got, step.want)
			}
		}
		if log := file.log.String(); strings.Count(log, "its former jobs stay scheduled") != 2 || strings.Count(log, "cannot be read") != 1 {
			t.Errorf("the log is\n%s", log)
		}
	})
	if _, err := cron.AddFile(t.Context(), nil, file.path+"x"); err == nil || !strings.Contains(err.Error(), "crontabx") {
		t.Errorf("without a file: %v", err)
	}
}

// TestColumns: the same line with other white space is the same job.
func TestColumns(t *testing.T) {
	file := newCrontab(t, "0 3 * * * | {\"func\": \"tick\"}\n0  3\t* * *  | {\"func\":\"tick\"}\n")
	s := &site{jobs: file.add}
	virtual(t, 1, s, func() {
		until("00:00:05")
		if log := file.log.String(); !strings.Contains(log, "crontab:2: line 1 has the same job") {
			t.Errorf("the log is\n%s", log)
		}
	})
}

// TestCrontabEditedDuringCall: a call in progress ends in spite of changes, and the next version of the job waits for it.
func TestCrontabEditedDuringCall(t *testing.T) {
	long.Test(t)
	file := newCrontab(t, `* * * * * | {"func": "tick", "name": "a"}`)
	s := &site{jobs: file.add, take: 150 * time.Second}
	virtual(t, 3, s, func() {
		until("00:01:10")
		file.write(`* * * * * | {"func": "tick", "name": "a", "args": [1]}`)
		until("00:03:50")
		if got := s.counted(); got.ended["{} 2000-01-01T00:01:00Z"] != 1 || got.maxActive != 1 || len(got.begun) > 2 {
			t.Errorf("%+v", got)
		}
	})
}

// TestScheduleChanged: a job whose schedule has changed, or that was removed for a while, does not begin with past fire times, as a
// new one does not.
func TestScheduleChanged(t *testing.T) {
	file := newCrontab(t, `0 12 * * * | {"func": "tick", "name": "a"}`)
	s := &site{jobs: file.add}
	virtual(t, 1, s, func() {
		until("00:06:00")
		file.write(`*/5 * * * * | {"func": "tick", "name": "a"}`)
		until("00:10:30")
		s.want("after the change", "00:10:00*1")
		file.write("# " + `*/5 * * * * | {"func": "tick", "name": "a"}` + "\n")
		until("00:16:00")
		file.write(`*/5 * * * * | {"func": "tick", "name": "a"}`)
		until("00:20:30")
		s.want("after the pause", "00:10:00*1 00:20:00*1")
	})
}

// TestLongCrontab: 10,000 calls at the same time.
func TestLongCrontab(t *testing.T) {
	long.Costly(t)
	const lines = 10_000
	var text strings.Builder
	for i := range lines {
		fmt.Fprintf(&text, "*/2 * * * * | {\"func\": \"tick\", \"args\": %d}\n", i)
	}
	file := newCrontab(t, text.String())
	s := &site{jobs: file.add}
	virtual(t, 1, s, func() {
		until("00:02:10")
		if ended := len(s.counted().ended); ended != lines {
			t.Errorf("%d calls have ended, want %d", ended, lines)
		}
		file.write("#\n")
		time.Sleep(10 * time.Second)
		if left := s.scheduled(); left != "" {
			t.Errorf("after the jobs were removed, %d are scheduled", len(strings.Fields(left)))
		}
		if strings.Contains(file.log.String(), "WARN") {
			t.Errorf("the log has warnings: %.1000s", &file.log)
		}
	})
}

// A line that becomes invalid keeps its job through later edits, and is a problem until it is fixed.
func TestLineBecomesInvalid(t *testing.T) {
	const (
		valid  = `* * * * * | {"func": "tick"}` + "\n"
		broken = `* * * * * | {"func": "tick", "timeout": "2h",}` + "\n"
		other  = `0 12 * * * | {"func": "other"}` + "\n"
	)
	file := newCrontab(t, valid)
	s := &site{jobs: file.add}
	virtual(t, 1, s, func() {
		for i, step := range []struct {
			text, problem string
			calls         int
		}{
			{broken, "crontab:1: the call is not valid", 1},
			{other + broken, "its previous job tick-", 2},
			{other + "* * * * * {}\n", "crontab:2: no", 3},
			{"-", "cannot be read", 4},
			{"", "is empty", 5},
			{"CRON_TZ=Mars/Base\n" + valid, "unknown time zone", 6},
			{valid, "", 7},
			{other, "", 7},
			{other + broken, "remove the last comma", 7},
		} {
			if step.text == "-" {
				os.Remove(file.path)
			} else {
				file.write(step.text)
			}
			until(fmt.Sprintf("00:%02d:10", i+1))

			problems := strings.Join(s.schedules[0].Problems(), "\n")
			if !strings.Contains(problems, step.problem) || step.problem == "" && problems != "" {
				t.Errorf("step %d: the problems are %q, want %q", i, problems, step.problem)
			}
			if calls := len(s.counted().ended); calls != step.calls {
				t.Errorf("step %d: the calls were %s, want %d", i, s.calls(), step.calls)
			}
		}
	})
}

// A change of CRON_TZ applies to named jobs, whose lines stay the same.
func TestZoneChanged(t *testing.T) {
	const job = `40 5 * * * | {"func": "tick", "name": "a"}` + "\n"
	file := newCrontab(t, job)
	s := &site{jobs: file.add}
	virtual(t, 1, s, func() {
		until("00:00:30")
		file.write("CRON_TZ=Asia/Kolkata\n" + job)
		until("00:10:30")
		s.want("at 5:40 in India", "00:10:00*1")
	})
}

// A delayed call is made after its fire time, also if the leader fails in between.
func TestDelay(t *testing.T) {
	long.Test(t)
	file := newCrontab(t, `* * * * * | {"func": "tick", "delay": 30000}`)
	s := &site{jobs: file.add}
	virtual(t, 3, s, func() {
		until("00:01:10")
		s.Kill(s.status().Leader)
		until("00:01:29")
		s.want("during the delay", "00:00:00*1")
		until("00:01:31")
		s.want("after the delay", "00:00:00*1 00:01:00*1")
	})
}

func TestManyProblems(t *testing.T) {
	file := newCrontab(t, strings.Repeat("invalid\n", 25))
	s := &site{jobs: file.add}
	virtual(t, 1, s, func() {
		if problems := s.schedules[0].Problems(); len(problems) != 11 || !strings.Contains(problems[10], "15 more") {
			t.Errorf("the problems are %q", problems)
		}
	})
}

// TestWriterThatPauses: the first lines of a crontab are not applied while the rest is to come.
func TestWriterThatPauses(t *testing.T) {
	line := func(name string) string { return `0 1 * * * | {"func": "tick", "name": "` + name + "\"}\n" }
	file := newCrontab(t, line("old"))
	s := &site{jobs: file.add}

	virtual(t, 1, s, func() {
		until("00:00:05")
		text := ""
		for _, name := range []string{"a", "b", "c", "d"} {
			text += line(name)
			file.write(text)
			time.Sleep(1900 * time.Millisecond)
		}

		time.Sleep(5 * time.Second)
		if got, log := s.scheduled(), file.log.String(); got != "a b c d" || strings.Count(log, "crontab applied") != 2 {
			t.Errorf("%q are scheduled, and the log is\n%s", got, log)
		}
	})
}
