package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/raft/statedir"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/notify"
	"github.com/kith-go/kith/internal/testutil/wait"
)

func withEnv(env ...string) func(*exec.Cmd) {
	return func(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, env...) }
}

func TestAgentTellsSystemd(t *testing.T) {
	dir, systemd := t.TempDir(), notify.Listen(t)
	inUnit := withEnv(systemd.Env(), "WATCHDOG_USEC=60000000")
	agent := launchWith(t, dir, inUnit, "agent", "--json", "--http", "127.0.0.1:0", "--name", "solo")
	for _, text := range []string{"READY=1", "WATCHDOG=1", "STATUS=solo is the leader"} {
		systemd.Await(t, text)
	}

	child := launchWith(t, dir, inUnit, "lock", "--api", agent.ready(t).HTTP, "job", "env")
	if code := child.wait(t); code != exitOK || child.out.Contains("NOTIFY_SOCKET") || child.out.Contains("WATCHDOG_USEC") {
		t.Errorf("a child process ends with %d, and has the environment\n%s", code, child.out)
	}

	agent.signal(t, syscall.SIGTERM)
	systemd.Await(t, "STOPPING=1")
	systemd.Await(t, "STATUS=stopped")

	launchWith(t, dir, inUnit, "agent", "--key-file", "missing")
	systemd.Await(t, "STATUS=cannot start: --key-file")

	systemd = notify.Listen(t)
	launchWith(t, dir, withEnv(systemd.Env(), maintenanceVariable+"=1"), "agent")
	systemd.Await(t, "READY=1\nSTATUS=maintenance")
}

func TestStandbyCleansUp(t *testing.T) {
	long.Test(t)
	dir, group := t.TempDir(), t.TempDir() // a name that no other process of the machine uses
	api := launch(t, dir, "agent", "--json", "--http", "127.0.0.1:0").ready(t).HTTP
	member := func(command, name string, args ...string) *program {
		p := launch(t, dir, append([]string{command, "--api", api, "--name", name, group}, args...)...)
		wait.Until(t, name+" has joined", func() bool { return strings.Contains(cli(t, "members", group, "--api", api).out, name) })
		return p
	}

	active := member("run", "active", "--start", "echo started")
	active.AwaitLine(t, "started")
	library := member("join", hostName())
	member("join", "elsewhere")
	standby := member("run", "standby", "--stop", "echo stopped")

	for _, local := range []*program{active, library} {
		if standby.EndsWithin(cleanUpRetry+cleanUpRetry/2) || standby.out.Contains("stopped") {
			t.Fatalf("the standby has not waited for %s", local)
		}
		local.signal(t, syscall.SIGTERM)
		local.wait(t)
	}
	standby.AwaitLine(t, "stopped")
	standby.EndsWithin(cleanUpRetry + cleanUpRetry/2)
	standby.signal(t, syscall.SIGTERM)

	if code, got := standby.wait(t), standby.out.String(); code != exitOK || got != "stopped\n" {
		t.Errorf("the standby ends with %d, and its script has printed %q", code, got)
	}
}

func TestCommandsFindOnlyService(t *testing.T) {
	m := newOwnMachine(t)
	lib, own := m.env["STATE_DIRECTORY"], t.TempDir()
	serve := func(name, parent string) *httpapi.Server {
		t.Setenv("STATE_DIRECTORY", parent)
		return m.serve(m.start(kith.Config{Name: name, Dir: parent}), httpapi.Config{})
	}
	command := func(args ...string) result {
		var out, errs bytes.Buffer
		a := &app{stdout: &out, stderr: &errs, getenv: func(string) string { return "" }}
		a.defaults = defaults{stateDir: own, services: []string{lib + "/*"}, addr: "unix:" + filepath.Join(os.DevNull, "no-agent")}
		return result{a.execute(t.Context(), args), out.String(), errs.String()}
	}
	status := func() result { return command("status") }

	serve("shop", filepath.Join(lib, "shop"))
	status().want(t, exitOK, "shop")

	t.Log("the service has a second path")
	if err := os.Symlink("shop", filepath.Join(lib, "link")); err != nil {
		t.Fatal(err)
	}
	status().want(t, exitOK, "shop")

	t.Log("a restore has set the former state aside")
	old := filepath.Join(lib, "shop.old")
	if err := os.Mkdir(old, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"lock", statedir.OwnerFile, "http.url", "http.json"} {
		if err := os.Link(filepath.Join(lib, "shop", name), filepath.Join(old, name)); err != nil {
			t.Fatal(err)
		}
	}
	command("set", "motd", "hello").want(t, exitOK)

	t.Log("another program has a pipe with the name of a node's file")
	pipe := filepath.Join(lib, "uploads", "http.url")
	if err := errors.Join(os.Mkdir(filepath.Dir(pipe), 0o700), syscall.Mkfifo(pipe, 0o600)); err != nil {
		t.Fatal(err)
	}
	release := time.AfterFunc(10*time.Second, func() {
		t.Error("the command waits for the pipe")
		f, _ := os.OpenFile(pipe, os.O_RDWR, 0)
		os.Remove(pipe)
		f.Close()
	})
	status().want(t, exitOK, "shop")
	release.Stop()

	t.Log("a second service runs")
	mail := serve("mail", filepath.Join(lib, "mail"))
	status().want(t, exitUnreachable, "STATE_DIRECTORY="+lib+"/mail", "STATE_DIRECTORY="+lib+"/shop")

	t.Log("the second service restarts, and a command may be meant for it")
	mail.Close()
	status().want(t, exitOK, "shop")
	command("set", "motd", "for mail").want(t, exitUnreachable, "STATE_DIRECTORY="+lib+"/mail")

	if os.Geteuid() == 0 {
		t.Log("another user has planted the node")
		socket := filepath.Join(lib, "shop", "http.sock")
		os.Chown(socket, 4321, 4321)
		status().want(t, exitUnreachable)
		os.Chown(socket, 0, 0)
	}

	t.Log("this user's own node is down")
	serve("own", own).Close()
	status().want(t, exitUnreachable)
}
