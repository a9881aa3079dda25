package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The lists of pflag keep spaces, drop all lines but the first, and take "" for no restriction.
func TestListFlagsUseFlagvalue(t *testing.T) {
	var check func(*cobra.Command)
	check = func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if _, ok := f.Value.(pflag.SliceValue); ok && f.Value.Type() != "stringArray" {
				t.Errorf("%s --%s: use package flagvalue", cmd.CommandPath(), f.Name)
			}
		})
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(new(app).rootCommand())
}

func TestFlagValues(t *testing.T) {
	for _, flag := range []string{"--redis-function", "--redis-user", "--redis-source"} {
		cli(t, "agent", flag, "").want(t, exitUsage, "omit the flag to allow all")
	}
	cli(t, "agent", "--join", ", ").want(t, exitUsage, "no items")
	cli(t, "agent", "--join", "127.0.0.1:1", "--join", "", "--expect", "3", "--bootstrap-voters", "a").want(t, exitFailed, "--expect: must not be set if --bootstrap-voters is")
	cli(t, "agent", "--crontab", "flags_test.go", "--crontab", "flags.go").want(t, exitUsage, "one crontab")
	cli(t, "status", "--json=yes").want(t, exitUsage, `invalid argument "yes" for "--json"`)
}

func TestListOfAgents(t *testing.T) {
	const want = "unix:/a,unix:/b,unix:/c"
	for _, tt := range []struct {
		args     []string
		variable string
	}{
		{[]string{"--api", "unix:/of/an/alias", "--api", "unix:/a, unix:/b,unix:/c"}, "unix:/other"},
		{nil, " unix:/a, unix:/b\nunix:/c,"},
	} {
		env := map[string]string{"KITH_API": tt.variable, "STATE_DIRECTORY": t.TempDir()}
		a := &app{getenv: func(name string) string { return env[name] }}
		f := pflag.NewFlagSet("test", pflag.ContinueOnError)
		a.agentFlags(f)
		if err := f.Parse(tt.args); err != nil {
			t.Fatal(err)
		}

		if got, err := a.agentAddress(); err != nil || got.dial != want {
			t.Errorf("%s with %q: %q, %v", strings.Join(tt.args, " "), tt.variable, got.dial, err)
		}
	}
}

func TestTypedValues(t *testing.T) {
	api, _ := keyAgent(t)
	for _, tt := range []struct {
		line string
		code int
		want string // on standard error; "" for nothing
	}{
		{"set k v --ttl 1d", exitOK, ""},
		{"set k v --ttl 30000", exitOK, ""},
		{"set k v --ttl 30ms", exitOK, ""},
		{"set k v --ttl 30", exitOK, "warning: --ttl 30 means 30ms"},
		{"set k v --ttl 86400", exitOK, "write 86400s"},
		{"transfer-leader zulu", exitFailed, `kith: transfer leadership "zulu": zulu is not a voter`},
		{"events --since 60", exitOK, "write 60s"},
		{"run g --ttl 30 true", exitUsage, "write 30s"},
		{"run g --ttl 30ms true", exitFailed, "write 30s"},
		{"shards run s --count 1 --ttl 30 true", exitUsage, "write 30s"},
		{"services register s a:1 --ttl 30", exitUsage, "write 30s"},
		{"publish t x --header a=1,b=2", exitOK, "repeat the flag"},
		{"publish t x --header a=1,2", exitOK, ""},
		{"limits state_bytes=1G history_bytes=16Mi", exitOK, ""},
		{"ls a --prefix b", exitUsage, "either"},
		{"locks --prefix b --json", exitOK, ""},
		{"clear a --yes", exitUsage, `--prefix "a"`},
		{"clear --yes --fence lock:l:1", exitLost, "not done"},
	} {
		r := cli(t, strings.Fields("--api "+api+" "+tt.line)...)
		if r.code != tt.code || !strings.Contains(r.err, tt.want) || tt.want == "" && r.err != "" {
			t.Errorf("%s: %+v", tt.line, r)
		}
	}

	cli(t, "set", "app/a", "v", "--api", api).want(t, exitOK)
	if r := cli(t, "ls", "--prefix", "app/", "--api", api); r.out != "app/a\n" {
		t.Errorf("ls --prefix: %+v", r)
	}
}

func TestTypedValuesOfAgent(t *testing.T) {
	for _, seconds := range []string{"60", "3600", "18000", "86400", "604800"} {
		cli(t, "agent", "--backup-every", seconds).want(t, exitUsage, "write "+seconds+"s")
	}

	// The TTL ends the agent when it has accepted the other values.
	cli(t, strings.Fields("agent --http off --longest-session-ttl 2s")...).want(t, exitFailed, "--longest-session-ttl: 2s is not")
	cli(t, strings.Fields("agent --http off --session-ttl 1s --backup-dir b --backup-every 30000")...).
		want(t, exitFailed, "30000 means 30s", "--session-ttl: 1s is not")

	const line = "agent --http off --session-ttl 1s --backup-dir b --backup-every 3600000 --tag a=1,b=2 --tag A=1"
	for _, off := range []string{"false", "0", "No", "OFF"} {
		cliWith(t, "", map[string]string{maintenanceVariable: off}, strings.Fields(line)...).
			want(t, exitFailed, "kith: --session-ttl: 1s is not", "--election-timeout of", "repeat the flag", "letter case")
	}
}
