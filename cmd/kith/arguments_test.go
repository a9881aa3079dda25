package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestNormalise(t *testing.T) {
	root := (&app{}).rootCommand()
	for in, want := range map[string]string{
		"":                                "",
		"get key -json":                   "get key --json",
		"-json get key":                   "--json get key",
		"nodes -json=false":               "nodes --json=false",
		"run g -count 3 -start s":         "run g --count 3 --start s",
		"set k --ttl -json":               "set k --ttl -json", // a value
		"keygen -o -json":                 "keygen -o -json",
		"keygen -o -":                     "keygen -o -",
		"set k -5":                        "set k -- -5",
		"call f -.5 --json":               "call f --json -- -.5",
		"shards call s k -5":              "shards call s k -- -5",
		"add n --at-least -5":             "add n --at-least -5",
		"rm -5":                           "rm -5",
		"get -h":                          "get -h",
		"get -help":                       "get --help",
		"get ---json":                     "get ---json",
		"get -- -json":                    "get -- -json",
		"lock name -try":                  "lock name --try",
		"lock name prog -try":             "lock name -- prog -try",
		"-limit 3 lock -try name prog -x": "--limit 3 lock --try name -- prog -x",
		"lock name -- prog -try":          "lock name -- prog -try",
		"lock name prog -- -try":          "lock name -- prog -- -try",
		"run name -count 3 get -json":     "run name --count 3 -- get -json",
		"serve name -cache 3s prog -x":    "serve name --cache 3s -- prog -x",
		"drain a -wait -json":             "drain a --wait --json",
		"explain lock name -json":         "explain lock name --json",
	} {
		if got := strings.Join(normalise(root, strings.Fields(in)), " "); got != want {
			t.Errorf("normalise(%q) = %q, want %q", in, got, want)
		}
	}
}

// walk calls visit for cmd and all commands below it.
func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		walk(sub, visit)
	}
}

func TestWaitIsASwitchOnlyForDrain(t *testing.T) {
	for line, want := range map[string]string{
		"drain --wait a":           "kith drain",
		"--wait 5m shards drain a": "kith shards drain",
	} {
		root := (&app{}).rootCommand()
		if cmd, _, err := root.Find(normalise(root, strings.Fields(line))); err != nil || cmd.CommandPath() != want {
			t.Errorf("%q runs %q: %v", line, cmd.CommandPath(), err)
		}
	}
}

// TestFlagsAreConsistent: a flag has the same kind in every command, so that it can come before the
// command's name. Only the --wait of kith drain cannot.
func TestFlagsAreConsistent(t *testing.T) {
	kinds := map[string]string{}
	shorthands := map[string]string{}
	a := &app{}
	walk(a.rootCommand(), func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			kind := f.Value.Type()
			if cmd.CommandPath() == "kith drain" && f.Name == "wait" {
				return
			}
			if f.NoOptDefVal != "" && kind != "bool" {
				t.Errorf("%s --%s takes a value or none, which is ambiguous", cmd.CommandPath(), f.Name)
			}
			if before, ok := kinds[f.Name]; ok && before != kind {
				t.Errorf("%s --%s is a %s, elsewhere a %s", cmd.CommandPath(), f.Name, kind, before)
			}
			kinds[f.Name] = kind
			if len(f.Name) < 2 {
				t.Errorf("%s --%s: a long name has two letters at least", cmd.CommandPath(), f.Name)
			}
			if f.Shorthand == "" {
				return
			}
			if before, ok := shorthands[f.Shorthand]; ok && before != f.Name {
				t.Errorf("-%s is --%s and --%s", f.Shorthand, f.Name, before)
			}
			shorthands[f.Shorthand] = f.Name
		})
	})
	for _, name := range []string{"json", "api", "watch", "force", "file"} {
		if kinds[name] == "" {
			t.Errorf("there is no flag --%s", name)
		}
	}
}
