package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// numberFlag adds a flag for a whole number. It always parses decimal, whereas pflag reads 0600 as
// octal.
func numberFlag[T ~uint16 | ~uint32 | ~uint64](f *pflag.FlagSet, p *T, name, usage string) {
	f.Func(name, usage, func(text string) error {
		n, err := strconv.ParseUint(text, 10, bits.Len64(uint64(^T(0))))
		if err != nil {
			return fmt.Errorf("give a whole number up to %d", ^T(0))
		}
		*p = T(n)
		return nil
	})
}

// modeFlag adds a flag for file permissions, in octal as for chmod.
func modeFlag(f *pflag.FlagSet, p *fs.FileMode, name, usage string) {
	f.Func(name, usage, func(text string) error {
		n, err := strconv.ParseUint(text, 8, 32)
		if err != nil || n == 0 || n > 0o777 {
			return errors.New("give permissions in octal, such as 0600")
		}
		*p = fs.FileMode(n)
		return nil
	})
}

// warningFlag adds a flag whose function may accept a value with a warning, because the value
// probably does not mean what the user thinks. The warning continues a sentence after the flag's name.
func warningFlag(f *pflag.FlagSet, name, usage string, set func(text string) (warning string, err error)) {
	f.Var(&warningValue{set: set}, name, usage)
}

// warningValue is the [pflag.Value] of [warningFlag].
type warningValue struct {
	set      func(text string) (warning string, err error)
	warnings []string
}

func (v *warningValue) Set(text string) error {
	warning, err := v.set(text)
	if warning != "" {
		v.warnings = append(v.warnings, warning)
	}
	return err
}

func (*warningValue) String() string { return "" }

func (*warningValue) Type() string { return "func" }

// flagWarnings returns the warnings about the flags that were set.
func flagWarnings(f *pflag.FlagSet) (all []string) {
	f.Visit(func(flag *pflag.Flag) {
		if v, ok := flag.Value.(*warningValue); ok {
			for _, warning := range v.warnings {
				all = append(all, "--"+flag.Name+" "+warning)
			}
		}
	})
	return all
}

// pairsFlag adds a flag that takes key=value. The flag may be repeated with different keys.
func pairsFlag(f *pflag.FlagSet, p *map[string]string, name, usage string) {
	warningFlag(f, name, usage, func(text string) (warning string, err error) {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return "", errors.New("give key=value")
		}
		if _, found := (*p)[key]; found {
			return "", fmt.Errorf("%s is given twice", key)
		}

		for other := range *p {
			if strings.EqualFold(key, other) {
				warning = fmt.Sprintf("%s and %s differ only in letter case, and are two keys", other, key)
			}
		}
		if *p == nil {
			*p = make(map[string]string)
		}
		(*p)[key] = value
		return cmp.Or(pairListWarning(key, value), warning), nil
	})
}

// pairListWarning returns a warning if the value of a pair seems to contain further pairs. It omits
// the value, which may be a secret.
func pairListWarning(key, value string) string {
	if _, rest, _ := strings.Cut(value, ","); !strings.Contains(rest, "=") {
		return ""
	}
	return key + "=… is one pair with a comma in its value; for several pairs, repeat the flag"
}

// prefixFlag lets a command accept --prefix in place of its argument PREFIX, as "kith clear" and
// "kith watch" do. The command gets the value as its argument.
func prefixFlag(cmd *cobra.Command) *cobra.Command {
	prefix := cmd.Flags().String("prefix", "", "the same as the argument PREFIX, a `text`")
	withPrefix := func(next func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("prefix") {
				return next(cmd, args)
			}
			if len(args) > 0 {
				return errors.New("give either an argument or --prefix")
			}
			return next(cmd, []string{*prefix})
		}
	}

	cmd.Args, cmd.RunE = withPrefix(cmd.Args), withPrefix(cmd.RunE)
	return cmd
}
