package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
)

// TestCrontab: two agents with one crontab and a node that handles the functions. The agent that makes the calls is killed at a fire
// time; the other one takes over, and no fire time gets two calls.
func TestCrontab(t *testing.T) {
	long.Test(t)
	needSignals(t)
	dir := t.TempDir()
	file := writePeers(t, dir, "alpha", "bravo", "charlie")
	crontab := filepath.Join(dir, "crontab")
	write(t, crontab, `@every 1s | {"func": "tick", "name": "ticks", "args": {"pipe": "|"}}
* * * * |
@every 1s | {"func": "broken", "name": "broken"}
`)
	agents := make(map[string]*program)
	for _, name := range []string{"alpha", "bravo"} {
		agents[name] = launch(t, dir, "agent", "--name", name, "--dir", name, "--http", "127.0.0.1:0", "--http-open", "--json", "--crontab", crontab)
	}
	apis := make(map[string]string)
	node, err := kith.Start(t.Context(), kith.Config{Name: "charlie", PeersPath: file, Dir: filepath.Join(dir, "charlie")})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var mu sync.Mutex
	calls := make(map[string]int) // by fire time
	tick := func(_ context.Context, m transport.Message) (transport.Message, error) {
		mu.Lock()
		defer mu.Unlock()
		calls[m.Header[cron.FireTime]]++
		return m, nil
	}
	broken := func(context.Context, transport.Message) (transport.Message, error) {
		return transport.Message{}, errors.New("out of order")
	}
	if err := errors.Join(node.Handle("tick", tick), node.Handle("broken", broken)); err != nil {
		t.Fatal(err)
	}
	enough := func(n int) func() bool {
		return func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(calls) >= n
		}
	}
	wait.Until(t, "there are calls", enough(3))
	for name, agent := range agents {
		apis[name] = agent.ready(t).HTTP
		if log := agent.err.String(); !strings.Contains(log, "crontab:2: ") {
			t.Errorf("the log of %s does not name the invalid line:\n%s", name, log)
		}
	}
	wait.Until(t, "kith cron shows both results", func() bool {
		r := cli(t, "cron", "--api", apis["alpha"]).want(t, exitOK, "ticks", "@every 1s")
		return !slices.ContainsFunc([]string{"charlie", `{"pipe":"|"}`, "failed: ", "out of order"}, func(s string) bool { return !strings.Contains(r.out, s) })
	})
	leader := decode[[]cron.Status](t, cli(t, "cron", "--api", apis["alpha"], "--json").out)[1].Leader
	other := map[string]string{"alpha": "bravo", "bravo": "alpha"}[leader]
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	agents[leader].signal(t, syscall.SIGKILL)
	mu.Lock()
	before := len(calls)
	mu.Unlock()
	wait.Until(t, other+" makes calls", enough(before+4))
	if s := decode[[]cron.Status](t, cli(t, "cron", "--api", apis[other], "--json").out)[1]; s.Leader != other || s.Name != "ticks" {
		t.Errorf("after %s was killed, the status is %+v", leader, s)
	}
	agents[other].signal(t, syscall.SIGTERM)
	if code := agents[other].wait(t); code != exitOK {
		t.Errorf("after SIGTERM the code of %s is %d", other, code)
	}
	for at, n := range calls {
		if n != 1 {
			t.Errorf("%d calls at %s", n, at)
		}
	}
}

func TestCronCheck(t *testing.T) {
	path := filepath.Join(t.TempDir(), "crontab")
	valid := "CRON_TZ=Asia/Tokyo\n" +
		`0 9 * * * | {"func": "report", "name": "daily", "delay": 1500}` + "\n" +
		`0 0 30 2 * | {"func": "off"}` + "\n"
	write(t, path, valid)

	cli(t, "cron", "check", path).want(t, exitOK, "daily", "CRON_TZ=Asia/Tokyo 0 9 * * *", " 00:00:00, ", "1.5s later", "never")
	got := decode[crontabCheck](t, cli(t, "cron", "check", path, "--count", "2", "--json").want(t, exitOK).out)
	if !got.Valid || len(got.Jobs) != 2 || len(got.Warnings) != 1 {
		t.Fatalf("the result is %+v", got)
	}
	if next := got.Jobs[0].Next; len(next) != 2 || next[0].Hour() != 0 || next[1].Sub(next[0]) != 24*time.Hour {
		t.Errorf("the fire times are %v", next)
	}

	write(t, path, valid+`0 3 * * * | {“func”: “backup”}`+"\n")
	r := cli(t, "cron", "check", path).want(t, exitInvalid)
	if !strings.Contains(r.out, "daily") || !strings.Contains(r.err, "crontab:4: ") || !strings.Contains(r.err, "typographic quote") {
		t.Errorf("the output is\n%s%s", r.out, r.err)
	}
	cli(t, "cron", "check", path+".missing").want(t, exitFailed)
	cli(t, "cron", "check", path, "--count", "0").want(t, exitUsage)
}

// An invalid edit of an agent's crontab shows in status and doctor until it is fixed.
func TestCrontabProblems(t *testing.T) {
	long.Test(t)
	needSignals(t)
	dir := t.TempDir()
	writePeers(t, dir, "alpha")
	crontab := filepath.Join(dir, "crontab")
	const valid = `0 3 * * * | {"func": "backup"}` + "\n"
	write(t, crontab, valid)
	agent := launch(t, dir, "agent", "--name", "alpha", "--dir", "alpha", "--http", "127.0.0.1:0", "--http-open", "--json", "--crontab", crontab)
	api := agent.ready(t).HTTP

	reported := func(command string) bool {
		return strings.Contains(cli(t, command, "--api", api, "--json").out, "crontab:1: the call is not valid")
	}
	write(t, crontab, strings.Replace(valid, "}", ",}", 1))
	wait.Until(t, "status reports the line", func() bool { return reported("status") })
	wait.Until(t, "doctor reports the line", func() bool { return reported("doctor") })
	wait.Until(t, "the job is scheduled", func() bool {
		jobs := decode[[]cron.Status](t, cli(t, "cron", "--api", api, "--json").out)
		return len(jobs) == 1 && !jobs[0].Next.IsZero()
	})

	write(t, crontab, valid)
	wait.Until(t, "the problem is gone", func() bool { return !reported("status") })
}

// A fire time that had its call after a backup gets no second one in the restored cluster.
func TestCronAfterRestore(t *testing.T) {
	long.Test(t)
	dir := t.TempDir()
	file := writePeers(t, dir, "alpha")
	const interval = 4 * time.Second

	var mu sync.Mutex
	var calls []string
	made := func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(calls)
	}
	start := func(state string) (*kith.Node, *cron.Schedule) {
		node, err := kith.Start(t.Context(), kith.Config{Name: "alpha", Standalone: true, PeersPath: file, Dir: filepath.Join(dir, state)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		err = node.Handle("invoice", func(_ context.Context, m transport.Message) (transport.Message, error) {
			mu.Lock()
			defer mu.Unlock()
			calls = append(calls, m.Header[cron.FireTime])
			return m, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		schedule, err := cron.Add(t.Context(), node, "@every "+interval.String(), "invoice", nil, cron.Name("invoice"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(schedule.Stop)
		return node, schedule
	}

	node, schedule := start("former")
	wait.Until(t, "the job has a status", func() bool {
		_, err := node.KV().Get(t.Context(), cron.Prefix+"invoice")
		return err == nil
	})
	var backup strings.Builder
	if err := node.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "backup"), backup.String())
	inBackup := len(made())
	wait.Until(t, "a call after the backup", func() bool { return len(made()) > inBackup })
	schedule.Stop()
	node.Close()

	before := len(made())
	cli(t, "restore", filepath.Join(dir, "backup"), "--dir", filepath.Join(dir, "restored"), "--name", "alpha", "--yes").want(t, exitOK)
	start("restored")
	wait.Until(t, "a call after the restore", func() bool { return len(made()) > before })
	if all := made(); len(slices.Compact(slices.Clone(all))) != len(all) {
		t.Errorf("the calls were at %v", all)
	}
}
