package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/jobs"
)

func TestJobsUsage(t *testing.T) {
	for line, text := range map[string]string{
		"jobs a b c":                    "at most 2",
		"jobs --state running":          "one queue",
		"jobs add":                      "1 and 2",
		"jobs add q {} --limit 1":       "--key",
		"jobs add q {} --id=":           "--id is empty",
		"jobs retry q":                  "--set-aside",
		"jobs cancel q one --set-aside": "either",
	} {
		cli(t, strings.Fields(line)...).want(t, exitUsage, text)
	}
}

func TestJobsCommands(t *testing.T) {
	api, node := keyAgent(t)
	kith := func(args ...string) result { return cli(t, append(args, "--api", api)...) }
	kith("jobs").want(t, exitOK, "no queue")
	kith("jobs", "mail").want(t, exitAbsent, "no queue")
	kith("jobs", "add", "mail", "{").want(t, exitFailed, "not JSON")

	const odd = "../a b?&#"
	kith("jobs", "add", "mail", `"later"`, "--id", odd, "--delay", "1h", "--key", "k", "--limit", "2").want(t, exitOK, odd)
	kith("jobs", "add", "mail", `"again"`, "--id", odd).want(t, exitConflict, "exists")
	kith("jobs", "mail", odd).want(t, exitOK, "delayed", `"later"`, `2 for the key "k"`)
	kith("jobs", "mail", "other").want(t, exitAbsent, "no such job")
	kith("jobs", "mail", "--state", "done").want(t, exitFailed, "set-aside")

	const count = 130 // more than a page, and than a transaction
	q := jobs.New[string](node, "mail", jobs.Options{Failures: 1})
	for i := range count {
		if _, err := q.Add(t.Context(), "bad", jobs.ID(fmt.Sprintf("%03d", i))); err != nil {
			t.Fatal(err)
		}
	}
	w := q.Worker(8, func(_ context.Context, j *jobs.Job[string]) error {
		return either(j.Args == "bad", errors.New("no such \x1b[2Jaddress"), nil)
	})
	done := make(chan error)
	go func() { done <- w.Run(t.Context()) }()
	awaitSetAside := func() {
		wait.Until(t, "all jobs are set aside", func() bool {
			return decode[client.JobQueues](t, kith("jobs", "--json").want(t, exitOK).out).Queues[0].SetAside == count
		})
	}
	awaitSetAside()
	if r := kith("jobs", "mail").want(t, exitOK, "SET ASIDE", "099", "address", " ago", "KEY", odd, "--state set-aside --after 099"); strings.Contains(r.out, "\x1b") {
		t.Errorf("an error controls the terminal: %q", r.out)
	}
	if r := kith("jobs", "mail", "--state", "set-aside").want(t, exitOK); strings.Contains(r.out, "KEY") {
		t.Errorf("no job has a key: %q", r.out)
	}
	kith("jobs", "retry", "mail", "--set-aside").want(t, exitOK, "retried 130 jobs")
	awaitSetAside()

	dir := t.TempDir()
	kith("backup", filepath.Join(dir, "backup")).want(t, exitOK)
	cli(t, "restore", filepath.Join(dir, "backup"), "--dir", filepath.Join(dir, "state"), "--name", node.Name(), "--yes").
		want(t, exitOK, "1 job will run", "mail")

	kith("jobs", "retry", "mail", odd).want(t, exitOK, "retried 1 job")
	if err := q.Wait(t.Context(), odd); err != nil {
		t.Error(err)
	}
	kith("jobs", "cancel", "mail", "000", odd).want(t, exitConflict, "canceled 1 job before", "succeeded")
	kith("jobs", "cancel", "mail", "--set-aside").want(t, exitOK, "canceled 129 jobs")
	kith("jobs", "mail", "129").want(t, exitOK, "canceled")
	if w.Stop(); <-done != nil {
		t.Error("the worker has failed")
	}
}
