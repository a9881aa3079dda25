package provider

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/textfile"
)

// Viper returns 0 for a number that it cannot read, and 0 is the most preferred priority. So this
// file converts the values of the configuration itself.

var decimal = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

// parseNumber converts a number of any type, or its decimal text.
func parseNumber(value any) (float64, bool) {
	text := textfile.Trim(fmt.Sprint(value))
	n, err := strconv.ParseFloat(text, 64)
	return n, err == nil && decimal.MatchString(text)
}

// parsePriority converts a value of the configuration.
func parsePriority(value any) (int, error) {
	n, ok := parseNumber(value)
	if !ok || n < 0 || n > math.MaxInt32 || n != math.Trunc(n) {
		return 0, unreadable(value, "a whole number from 0 on, such as 50")
	}
	return int(n), nil
}

// parseTimeout converts a value of the configuration: seconds, or a duration with a unit.
func parseTimeout(value any) (time.Duration, error) {
	text := textfile.Trim(fmt.Sprint(value))
	if seconds, ok := parseNumber(value); ok {
		text = strconv.FormatFloat(seconds, 'f', -1, 64) + "s"
	}

	d, err := time.ParseDuration(unitSpace.ReplaceAllString(text, "$1$2"))
	if err != nil || d < 0 {
		return 0, unreadable(value, `a number of seconds from 0 on, or a duration such as "30s" or "1m30s"`)
	}
	return d, nil
}

// unitSpace matches space before or after the unit of a duration.
var unitSpace = regexp.MustCompile(` +([a-z])|([a-z]) +`)

func unreadable(value any, want string) error {
	text := fmt.Sprint(value)
	if confusable := textfile.Confusable(text); confusable != "" {
		return fmt.Errorf("%.40q contains %s: use %s", text, confusable, want)
	}
	return fmt.Errorf("%.40q is not %s", text, want)
}

// wholeSeconds rounds up, because 0 stands for a default.
func wholeSeconds(d time.Duration) uint64 { return uint64(math.Ceil(d.Seconds())) }

// secondsFlag is a flag of type uint64 that also accepts a duration such as "30s".
type secondsFlag uint64

// Set implements pflag.Value.
func (s *secondsFlag) Set(text string) error {
	d, err := parseTimeout(text)
	if err != nil {
		return err
	}
	if d%time.Second != 0 {
		return errors.New("use whole seconds")
	}
	*s = secondsFlag(wholeSeconds(d))
	return nil
}

// String implements pflag.Value.
func (s *secondsFlag) String() string { return strconv.FormatUint(uint64(*s), 10) }

// Type implements pflag.Value.
func (s *secondsFlag) Type() string { return "uint64" }

// decodeSettings is a hook of mapstructure that gives ConfigData and TaskConfigData the priorities
// and timeouts that the methods of Config return.
func decodeSettings(_, to reflect.Type, value any) (any, error) {
	fields, ok := value.(map[string]any)
	if !ok || to != reflect.TypeFor[ConfigData]() && to != reflect.TypeFor[TaskConfigData]() {
		return value, nil
	}

	converted := maps.Clone(fields)
	for key, field := range fields {
		switch key {
		case "timeout", "default_timeout", "request_timeout":
			if d, err := parseTimeout(field); err == nil {
				converted[key] = wholeSeconds(d)
			}
		case "priority", "default_priority":
			if n, err := parsePriority(field); err == nil {
				converted[key] = n
			}
		}
	}
	return converted, nil
}

// decodeInteger is a mapstructure hook that decodes integers strictly. Without it, mapstructure
// would turn "" and false into 0, 1.5 into 1, and -1 into the largest unsigned number. Strings may
// use Go's syntax, such as "0644" and "0x10".
func decodeInteger(from, to reflect.Type, value any) (any, error) {
	target := reflect.Zero(to)
	if !target.CanInt() && !target.CanUint() || to.PkgPath() != "" { // named types have their own rules
		return value, nil
	}

	if source := reflect.ValueOf(value); source.CanInt() {
		value = source.Int() // bypasses the String method of the value's type
	}
	text := textfile.Trim(fmt.Sprint(value))
	if n, ok := parseNumber(value); ok && (from.Kind() == reflect.Float64 || strings.ContainsAny(text, ".eE")) {
		text = strconv.FormatFloat(n, 'f', -1, 64)
	}

	if target.CanUint() {
		if n, err := strconv.ParseUint(text, 0, to.Bits()); err == nil {
			return n, nil
		}
	} else if n, err := strconv.ParseInt(text, 0, to.Bits()); err == nil {
		return n, nil
	}
	return nil, unreadable(value, "a whole number of type "+to.String())
}
