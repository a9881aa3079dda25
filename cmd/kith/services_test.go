//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/cmd/kith/internal/supervise"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/service"
)

func TestServicesUsage(t *testing.T) {
	for line, want := range map[string]string{
		"services a b":                          "at most 1",
		"services a/b":                          "the name of a service",
		"services watch":                        "accepts 1",
		"services watch a,b":                    "the name of a service",
		"services register api":                 "at least 2",
		"services register a/b a:1":             "the name of a service",
		"services register api :80":             "names no host",
		"services register api ./apid":          "is not host:port",
		"services register api a:1 --label a":   "give key=value",
		"services register api a:1 --label .=a": "needs a name",
		"services register api a:1 --ttl 0":     "longer than 0",
		"services register api a:1 --check=":    "--check is empty",
		"services register api a:1 --timeout 5": "need --check",
		"services register api a:1 --delay 5":   "need a COMMAND",
	} {
		cli(t, strings.Fields(line)...).want(t, exitUsage, want)
	}

	cli(t, "services", "register", "api", "a:1", "./no-such-program").want(t, exitNotFound)
	cli(t, "services").want(t, exitUnreachable)
	cli(t, "services", "watch", "api").want(t, exitUnreachable)
}

// TestServicesCommand registers commands that list their own service.
func TestServicesCommand(t *testing.T) {
	_, api, dir := startAgentForLocks(t)
	kith := func(args ...string) result {
		var out, errs process.Output // kith and its command write at the same time
		code := run(t.Context(), append([]string{"--api", api}, args...), strings.NewReader(""), &out, &errs, func(string) string { return "" })
		return result{code, out.String(), errs.String()}
	}

	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	listOnceExits := func(code int, flags string) string {
		const script = `until '%s' services "$KITH_SERVICE" %s >"$D/list"; [ $? = %d ]; do sleep 0.02; done; cat "$D/list"`
		return fmt.Sprintf(script, self, flags, code)
	}

	kith("services").want(t, exitOK, "no instance")
	kith("services", "api").want(t, exitAbsent, "no instance")

	kith("services", "register", "api", "a:1", "--label", "zone=a", "--label", "rack=7", "sh", "-c", listOnceExits(exitOK, "--stale")+"; exit 42").
		want(t, 42, "api      a:1", "rack=7,zone=a", "serving", "may be out of date")
	if all := decode[client.Services](t, kith("services", "--json").out); len(all.Services) > 0 {
		t.Errorf("after the end of the command: %+v", all)
	}

	check := `echo first; echo "no answer at $KITH_ADDRESS" >&2; false`
	r := kith("services", "register", "api", "a:1", "--check", check, "sh", "-c", listOnceExits(exitUnhealthy, "--json"))
	r.want(t, exitOK)
	if v := decode[service.View](t, r.out); len(v.Withdrawn) != 1 || v.Withdrawn[0].Reason != "the check failed: no answer at a:1" {
		t.Errorf("with a check that fails: %+v", v)
	}

	check = `echo $$ >"$D/check"; exec sleep 60`
	kith("services", "register", "api", "a:1", "--check", check, "--timeout", "200ms", "sh", "-c", `until [ -s "$D/check" ]; do sleep 0.02; done; `+listOnceExits(exitUnhealthy, "")).
		want(t, exitOK, "withdrawn: the health check took longer than 200ms")
	if groupRuns(t, filepath.Join(dir, "check")) {
		t.Error("the check still runs")
	}

	kith("services", "register", "api", "a:1", "sh", "-c", "kill -9 $$").want(t, 137)
	kith("services", "register", "api", "a:1", "--ttl", "48h", "sleep", "60").want(t, exitFailed, "ttl")
}

// groupRuns reports whether the process group with the number in a file has processes.
func groupRuns(t *testing.T, file string) bool {
	t.Helper()
	text, _ := os.ReadFile(file)
	group, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return supervise.GroupAlive(group)
}

// TestServicesProcesses: a command outlasts its agent, is listed again by the next one, and is
// removed before it is asked to end.
func TestServicesProcesses(t *testing.T) {
	long.Test(t)
	needShell(t)
	needSignals(t)
	dir, api := t.TempDir(), fmt.Sprint("127.0.0.1:", ports.Reserve(t))
	startAgent := func() *program {
		p := launch(t, t.TempDir(), "agent", "--json", "--standalone", "--http", api)
		p.ready(t)
		return p
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	// It begins before the agent.
	server := fmt.Sprintf(`trap "'%s' services api; echo listed \$?; exit" TERM; echo $$ >>server; while :; do sleep 0.05; done`, self)
	register := launch(t, dir, "services", "register", "api", "a:1", "--api", api, "--ttl", "2s", "--delay", "0",
		"--check", "test -e server -a ! -e sick", "--interval", "100ms", "sh", "-c", server)
	awaitOutput := func(output *process.Output, end string) {
		t.Helper()
		wait.Until(t, fmt.Sprintf("the output ends with %q", end), func() bool { return strings.HasSuffix("\n"+output.String(), "\n"+end+"\n") })
	}
	wait.Until(t, "kith has missed the agent", func() bool { return strings.Contains(register.err.String(), "retrying") })

	agent := startAgent()
	watch := launch(t, dir, "services", "watch", "api", "--api", api)
	awaitOutput(watch.out, "a:1")

	agent.Signal(os.Kill)
	awaitOutput(watch.err, "kith: no agent is current; the list may be out of date")
	awaitOutput(watch.out, "a:1")

	startAgent() // without the state of the first one
	wait.Until(t, "the instance is back", func() bool { return cli(t, "services", "api", "--api", api).code == exitOK })
	awaitOutput(watch.err, "the agent at http://"+api+" is current")
	awaitOutput(watch.out, "a:1")

	sick := filepath.Join(dir, "sick")
	if err := os.WriteFile(sick, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	awaitOutput(watch.out, "")
	os.Remove(sick)
	awaitOutput(watch.out, "a:1")

	register.signal(t, syscall.SIGTERM)
	if code := register.wait(t); code != exitOK || register.out.String() != "listed 8\n" || groupRuns(t, filepath.Join(dir, "server")) {
		t.Errorf("after SIGTERM the code is %d, and the command has printed %q", code, register.out)
	}

	killed := launch(t, dir, "services", "register", "api", "b:1", "--api", api, "--delay", "0", "sh", "-c", "echo $$ >killed; echo runs; exec sleep 60")
	awaitOutput(killed.out, "runs")
	awaitOutput(watch.out, "b:1")
	killed.Signal(os.Kill)
	awaitOutput(watch.out, "")
	wait.Until(t, "the command has ended with kith", func() bool { return !groupRuns(t, filepath.Join(dir, "killed")) })

	if watch.signal(t, syscall.SIGINT); watch.wait(t) != exitOK {
		t.Error("an interrupted watch fails")
	}
}
