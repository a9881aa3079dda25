package main

import (
	"strings"
	"testing"
)

func TestAdd(t *testing.T) {
	api, _ := keyAgent(t)
	for _, step := range []struct {
		args, stdin string
		code        int
		text        string
	}{
		{"add n", "", exitOK, "1\n"},
		{"add n 010 --at-most 11", "", exitOK, "11\n"},
		{"add n --at-most 11", "", exitConflict, `"n" is 11`},
		{"add n --at-least -1 -- -13", "", exitConflict, "beyond -1"},
		{"add n --if-absent", "", exitConflict, "not to exist"},
		{"add n --fence lock:job:1", "", exitLost, "not held"},
		{"txn", `{"then": [{"add": "n", "delta": 1, "at_most": 0}]}`, exitConflict, `"n" is 11`},
		{"add n --at-least -2 -- -13", "", exitOK, "-2\n"},
		{"get n", "", exitOK, "-2"},
		{"add n -3", "", exitOK, "-5\n"},
		{"add n -3 --at-least -7", "", exitConflict, "beyond -7"},
		{"add --at-least -8 n -3 --", "", exitOK, "-8\n"},
		{"add n -1.5", "", exitUsage, "decimal integer"},
		{"add n -3 4", "", exitUsage, ""},
		{"add -3 n", "", exitUsage, `put "--" before it`},
		{"ls -1", "", exitUsage, "-1 is not a flag"},
		{"set n -20 --ttl 1h", "", exitOK, ""},
		{"add n", "", exitOK, "-19\n"},
		{"set echoed", "5\n", exitOK, ""},
		{"add echoed", "", exitFailed, "ends with a newline"},
		{"add window --ttl 1h --json", "", exitOK, "3600000"},
		{"add large 9223372036854775807 --json", "", exitOK, `"9223372036854775807"`},
		{"add large", "", exitFailed, "overflow"},
		{"add n 1.5", "", exitUsage, "decimal integer"},
		{"add n --at-most many", "", exitUsage, "decimal integer"},
		{"add n --ttl 0", "", exitUsage, "longer than 0"},
		{"add n --if-absent --if-rev 3", "", exitUsage, "exclude each other"},
	} {
		cliWith(t, step.stdin, map[string]string{"KITH_API": api}, strings.Fields(step.args)...).want(t, step.code, step.text)
	}
}
