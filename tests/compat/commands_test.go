package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// TestCommands checks that the programs still accept the commands and flags of each release.
func TestCommands(t *testing.T) {
	long.Test(t)
	s := newShell(t)
	lines := s.listCommands("kith")
	if !recordsListedRelease() {
		lines = append(lines, s.listCommands("kith-openstack")...)
	}

	checkBaselines(t, "commands.txt", joinLines(lines), s.commandBreaks)
}

var (
	commandLine = regexp.MustCompile(`^  ([a-z][\w-]*) +\S`)
	flagLine    = regexp.MustCompile(`^  (?:(-\w), |    )(--[\w-]+)( \S)?`)
)

// listCommands returns what the help says about a command and those below it: a line for each
// command, alias and flag, as in "kith peers add -f VALUE".
func (s *shell) listCommands(words ...string) []string {
	s.t.Helper()
	help, err := s.try(words[0], slices.Concat(words[1:], []string{"--help"})...)
	if err != nil {
		s.t.Fatal(err)
	}

	command := strings.Join(words, " ")
	lines := []string{command}
	_, usage, _ := strings.Cut(help, "\nUsage:\n")
	heading := "Usage:"
	for _, line := range splitLines(usage) {
		if !strings.HasPrefix(line, " ") {
			heading = line
			continue
		}

		switch heading {
		case "Usage:", "Examples:", "Additional help topics:", "Topics:":
		case "Aliases:":
			for alias := range strings.SplitSeq(strings.TrimSpace(line), ", ") {
				lines = append(lines, strings.Join(words[:len(words)-1], " ")+" "+alias)
			}
		case "Flags:", "Global Flags:":
			for _, flag := range flagsOf(line) {
				lines = append(lines, command+" "+flag)
			}
		default:
			if m := commandLine.FindStringSubmatch(line); m != nil && m[1] != "help" && m[1] != "completion" {
				lines = append(lines, s.listCommands(slices.Concat(words, m[1:])...)...)
			}
		}
	}
	return lines
}

// flagsOf returns the short and the long form of the flag in a line of help.
func flagsOf(line string) []string {
	m := flagLine.FindStringSubmatch(line)
	if m == nil || m[2] == "--help" {
		return nil
	}

	var flags []string
	for _, name := range m[1:3] {
		switch {
		case name == "":
		case m[3] != "":
			flags = append(flags, name+" VALUE")
		default:
			flags = append(flags, name)
		}
	}
	return flags
}

// commandBreaks returns the lines of old that the programs no longer accept. The help omits
// deprecated commands and flags, so it tries the lines that are not in current.
func (s *shell) commandBreaks(t *testing.T, old, current string) []string {
	return slices.DeleteFunc(missingLines(t, old, current), s.accepts)
}

// accepts reports whether the program knows the command or flag of a line. It runs no command:
// each attempt ends with an error or the help.
func (s *shell) accepts(line string) bool {
	words := strings.Fields(strings.TrimSuffix(line, " VALUE"))
	program, args := words[0], words[1:]
	last := len(args) - 1

	if !strings.HasPrefix(args[last], "-") {
		// For an unknown command, the program fails or prints the help of the parent.
		own, err := s.try(program, slices.Concat(args, []string{"--help"})...)
		parent, _ := s.try(program, slices.Concat(args[:last], []string{"--help"})...)
		return err == nil && own != parent
	}

	_, err := s.try(program, slices.Concat(args[:last], []string{"--help"}, args[last:])...)
	if strings.HasSuffix(line, " VALUE") {
		return err != nil && strings.Contains(err.Error(), "needs an argument")
	}
	return err == nil
}

func TestCommandsFindsBreaks(t *testing.T) {
	s := newShell(t)

	// With an empty help, everything counts as deprecated and is tried.
	for line, broken := range map[string]bool{
		"kith peers add":                    false,
		"kith peers rm":                     false,
		"kith peers add -f VALUE":           false,
		"kith agent --join VALUE":           false,
		"kith lock --try":                   false,
		"kith-openstack server list":        false,
		"kith-openstack server list --json": false,

		"kith removed":                         true,
		"kith peers removed":                   true,
		"kith agent --removed":                 true,
		"kith agent --removed VALUE":           true,
		"kith peers add -Z VALUE":              true,
		"kith agent --join":                    true, // now needs a value
		"kith lock --try VALUE":                true, // no longer takes one
		"kith-openstack server removed":        true,
		"kith-openstack server list --removed": true,
	} {
		if got := s.commandBreaks(t, line, ""); len(got) > 0 != broken {
			t.Errorf("%s: reported %q, want broken: %v", line, got, broken)
		}
	}
}
