package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// kith accepts flags more freely than cobra does; "kith help flags" has the rules.

// normalise returns args as cobra expects them: with two dashes before long flags, and with "--" before the
// program that "kith lock", "kith run" or "kith serve" is to start. A value that is a negative number
// moves behind the flags and a "--".
func normalise(root *cobra.Command, args []string) []string {
	var normal, words, negative []string
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			return slices.Concat(normal, []string{"--"}, negative, args[i+1:])
		}
		if valueFollows(words) && negativeNumber.MatchString(arg) {
			words, negative = append(words, arg), append(negative, arg)
			continue
		}
		if len(arg) < 2 || arg[0] != '-' {
			if programFollows(words) {
				return append(append(normal, "--"), args[i:]...)
			}
			words, normal = append(words, arg), append(normal, arg)
			continue
		}
		name, _, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		flag := lookupFlag(root, words, name)
		if flag != nil && arg[1] != '-' {
			arg = "-" + arg
		} else if len(arg) == 2 {
			flag = root.Flags().ShorthandLookup(name)
		}
		normal = append(normal, arg)
		if flag != nil && flag.NoOptDefVal == "" && !hasValue && i+1 < len(args) {
			i++
			normal = append(normal, args[i])
		}
	}
	if len(negative) > 0 {
		normal = append(append(normal, "--"), negative...)
	}
	return normal
}

// lookupFlag returns the flag with a name, or nil. It prefers the flag of the command in words.
func lookupFlag(root *cobra.Command, words []string, name string) *pflag.Flag {
	for _, cmd := range root.Commands() {
		if flag := cmd.Flags().Lookup(name); flag != nil && len(words) > 0 && cmd.Name() == words[0] {
			return flag
		}
	}
	return root.Flags().Lookup(name)
}

// negativeNumber matches the beginning of a negative number. No flag begins that way.
var negativeNumber = regexp.MustCompile(`^-\.?[0-9]`)

// valueFollows reports whether the next word of a command line is a value, a delta or a body, which
// is then the last argument. In place of a name, as in "kith ls -1", a number is more likely meant as a flag.
func valueFollows(words []string) bool {
	if len(words) == 4 {
		return words[0] == "shards" && words[1] == "call"
	}
	return len(words) == 2 && slices.Contains([]string{"add", "set", "call", "publish"}, words[0])
}

// programFollows reports whether the next word of a command line is a program to start.
func programFollows(words []string) bool {
	if len(words) == 4 {
		return words[0] == "services" && words[1] == "register"
	}
	if len(words) == 3 {
		return words[0] == "shards" && words[1] == "run"
	}
	return len(words) == 2 && (words[0] == "lock" || words[0] == "run" || words[0] == "serve")
}

// flagsFirst lets the flags of subcommands come before the subcommand's name: cobra must know which
// flags take a value to find the name. A flag that takes one in any command takes one there.
func flagsFirst(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		sub.Flags().VisitAll(func(f *pflag.Flag) {
			hidden := *f
			hidden.Hidden = true
			switch known := cmd.Flags().Lookup(f.Name); {
			case known == nil:
				cmd.Flags().AddFlag(&hidden)
			case known.Hidden && known.NoOptDefVal != "" && f.NoOptDefVal == "":
				*known = hidden
			}
		})
	}
}

// flagError words the error about a flag for users.
func flagError(_ *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if arg := "-" + unknown.GetSpecifiedShortnames(); negativeNumber.MatchString(arg) {
			return fmt.Errorf(`%s is not a flag: if it is an argument, put "--" before it`, arg)
		}
	}
	return err
}

// kindArgs accepts "lock NAME" and "group NAME".
func kindArgs(_ *cobra.Command, args []string) error {
	if len(args) != 2 || args[0] != "lock" && args[0] != "group" {
		return errors.New(`give "lock NAME" or "group NAME"`)
	}
	return nil
}
