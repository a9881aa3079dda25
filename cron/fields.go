package cron

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/base/quantity"
)

// field describes one of the five fields of a schedule.
type field struct {
	name     string
	min, max int
	names    []string // names of the field's values
}

var scheduleFields = [...]field{
	{"minute", 0, 59, nil},
	{"hour", 0, 23, nil},
	{"day of the month", 1, 31, nil},
	{"month", 1, 12, strings.Fields("January February March April May June July August September October November December")},
	{"weekday", 0, 7, strings.Fields("Sunday Monday Tuesday Wednesday Thursday Friday Saturday")},
}

// itemForm matches an item of a field's list: a value or a range, and a step.
var itemForm = regexp.MustCompile(`^([^-/]+)(?:-([^-/]+))?(?:/([^/]+))?$`)

// shorten checks the text of a field, and shortens the names in it to three letters, as the parser
// requires. The parser's own errors do not name the field.
func (f field) shorten(text string) (string, error) {
	var items []string
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		parts := itemForm.FindStringSubmatch(item)
		if parts == nil {
			return "", fmt.Errorf("%.20q in the %s is not a value, a range such as 1-5, or a step such as */10", item, f.name)
		}

		item, err := f.shortenRange(parts[1], parts[2])
		if err != nil {
			return "", err
		}
		if step := parts[3]; step != "" {
			if n, err := strconv.Atoi(step); err != nil || n < 1 {
				return "", fmt.Errorf("the step %.20q in the %s must be a positive whole number", step, f.name)
			}
			item += "/" + step
		}
		items = append(items, item)
	}

	if len(items) == 0 {
		return "", fmt.Errorf("the %s is an empty list", f.name)
	}
	return strings.Join(items, ","), nil
}

// shortenRange is shorten for a range. last is "" for a single value.
func (f field) shortenRange(first, last string) (_ string, err error) {
	if last == "" && (first == "*" || first == "?") {
		return first, nil
	}
	if first, err = f.shortenValue(first); err != nil || last == "" {
		return first, err
	}

	last, err = f.shortenValue(last)
	return first + "-" + last, err
}

// shortenValue accepts a number, or at least the first three letters of a name: Tue, Tues or Tuesday.
func (f field) shortenValue(text string) (string, error) {
	if n, err := strconv.Atoi(text); err == nil && n >= f.min && n <= f.max {
		return text, nil
	}
	for _, name := range f.names {
		if len(text) >= 3 && len(text) <= len(name) && strings.EqualFold(text, name[:len(text)]) {
			return name[:3], nil
		}
	}

	names := ""
	if f.names != nil {
		names = fmt.Sprintf(", or a name such as %.3s or %[1]s", f.names[1])
	}
	return "", fmt.Errorf("the %s must be a number from %d to %d%s, not %.20q", f.name, f.min, f.max, names, text)
}

// shortenFields checks the fields of a schedule without its time zone, and returns them as the
// parser needs them.
func shortenFields(fields []string) (short []string, err error) {
	text := strings.Join(fields, " ")
	switch {
	case len(fields) == 2 && fields[0] == "@every":
		every, err := quantity.Duration(fields[1])
		if err != nil {
			return nil, fmt.Errorf("%.20q is not a duration such as 90s, 10m or 24h", fields[1])
		}
		return []string{fields[0], every.String()}, nil
	case strings.HasPrefix(text, "@"):
		return fields, nil
	case len(fields) != len(scheduleFields):
		hint := ""
		if strings.Contains(text, ", ") || strings.Contains(text, " ,") {
			hint = "; write lists without spaces"
		}
		return nil, fmt.Errorf("it must have 5 fields (minute, hour, day, month, weekday), not %d%s", len(fields), hint)
	}

	short = make([]string, len(fields))
	for i, f := range scheduleFields {
		if short[i], err = f.shorten(fields[i]); err != nil {
			return nil, err
		}
	}
	return short, nil
}
