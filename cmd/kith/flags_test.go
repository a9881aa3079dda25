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
	cli(t, "agent", "--join", "127.0.0.1:1", "--join", "", "--standalone").want(t, exitFailed, "Join")
	cli(t, "agent", "--crontab", "flags_test.go", "--crontab", "flags.go").want(t, exitUsage, "one crontab")
	cli(t, "status", "--json=yes").want(t, exitUsage, "give true or false")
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
