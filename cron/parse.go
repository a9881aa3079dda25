package cron

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/textfile"
)

const (
	// MaxFileSize is the size limit of a crontab, in bytes.
	MaxFileSize = 8 << 20

	zoneVariable = "CRON_TZ"
)

// Listing is the content of a crontab. Each of its lists is in the order of the lines.
type Listing struct {
	// Entries are the valid jobs.
	Entries []Entry
	// Errors are the invalid lines. Warnings are valid lines that may not do what was meant.
	Errors, Warnings []*LineError
}

// Entry is a job in a crontab.
type Entry struct {
	Line int // from 1
	// Name is the name of the job.
	Name     string
	Schedule string // with the time zone, if one applies
	// Function is the function that the job calls.
	Function string
	// Delay is the time between a fire time and the call; see [Delay].
	Delay time.Duration

	times times
}

// Next returns the first fire time after t, or the zero time if there is none. The call is made
// Delay later.
func (e Entry) Next(t time.Time) time.Time {
	if e.times.Schedule == nil {
		return time.Time{}
	}
	return e.times.next(t)
}

// LineError is about one line of a crontab.
type LineError struct {
	// Path is the path of the crontab.
	Path string
	Line int // from 1
	// Err is the fault of the line.
	Err error
}

// Error returns "path:line: cause".
func (e *LineError) Error() string { return fmt.Sprintf("%s:%d: %v", e.Path, e.Line, e.Err) }

// Unwrap returns e.Err.
func (e *LineError) Unwrap() error { return e.Err }

// ReadFile returns what [AddFile] would schedule, and needs no node. It blocks while it reads. It
// fails if the file cannot be read as text; invalid lines are in the result.
func ReadFile(path string) (Listing, error) {
	text, err := readText(path)
	if err != nil {
		return Listing{}, fmt.Errorf("cron: %w", err)
	}

	var all Listing
	for _, l := range parseCrontab(text, nil) {
		if l.err != nil {
			all.Errors = append(all.Errors, &LineError{path, l.number, l.err})
		}
		if l.warning != nil {
			all.Warnings = append(all.Warnings, &LineError{path, l.number, l.warning})
		}
		if j := l.job; j != nil {
			all.Entries = append(all.Entries, Entry{
				Line:     l.number,
				Name:     j.name,
				Schedule: j.schedule,
				Function: j.function,
				Delay:    j.delay,
				times:    j.times,
			})
		}
	}
	return all, nil
}

// readText reads a crontab. Comments may be in any encoding; parseLine checks the other lines.
func readText(path string) ([]byte, error) {
	text, err := textfile.ReadFile(path, MaxFileSize)
	if errors.Is(err, textfile.ErrNotUTF8) {
		err = nil
	}
	return text, err
}

// line is a line of a crontab that is neither empty nor a comment.
type line struct {
	number   int
	text     string
	variable bool
	job      *job // nil for variables and invalid lines

	err, warning error
}

// parseCrontab returns the lines of a decoded text.
func parseCrontab(text []byte, options []Option) (lines []line) {
	var zone line // its text is the name of the zone
	numbers := make(map[string]int)

	for number, text := range textfile.Lines(text) {
		if text[0] == '#' {
			continue
		}

		l := line{number: number, text: text}
		name, value, isVariable := parseVariable(text)
		l.variable = isVariable
		switch {
		case strings.EqualFold(name, zoneVariable):
			if err := checkZone(value); err != nil {
				l.err = explain(err, value)
			}
			zone = line{number: number, text: value, err: l.err}
		case name == "TZ":
			l.warning = fmt.Errorf("TZ does not change when calls are made; use %s", zoneVariable)
		case isVariable: // calls have no environment
		case zone.err != nil && !namesZone(text):
			l.err = fmt.Errorf("the time zone in line %d is not valid", zone.number)
		default:
			l.job, l.err = parseLine(text, zone.text, options)
		}

		if j := l.job; j != nil && numbers[j.name] != 0 {
			l.job, l.err = nil, fmt.Errorf("line %d has the same job, %s", numbers[j.name], j.name)
		} else if j != nil {
			numbers[j.name] = number
			if j.times.next(j.added).IsZero() {
				l.warning = errNever
			}
		}
		lines = append(lines, l)
	}
	return lines
}

var (
	variableLine = regexp.MustCompile(`^("[^"=]*"|'[^'=]*'|[\pL_][^\s\pZ=|]*)[\s\pZ]*=(.*)$`)
	// callStart distinguishes a job line that begins with a time zone from a variable, even if the
	// job is mistyped.
	callStart = regexp.MustCompile(`\|\s*\{|\s\{\s*"func"`)
	comment   = regexp.MustCompile(`(^|\s)#.*`)
)

// parseVariable reads a line of the form NAME=VALUE.
func parseVariable(text string) (name, value string, ok bool) {
	match := variableLine.FindStringSubmatch(text)
	if match == nil {
		return "", "", false
	}

	name, value = unquote(match[1]), textfile.Trim(comment.ReplaceAllString(match[2], ""))
	if callStart.MatchString(value) || namesZone(text) && strings.Contains(value, "|") {
		return "", "", false
	}
	return name, unquote(value), true
}

func unquote(text string) string {
	if n := len(text); n >= 2 && text[0] == text[n-1] && (text[0] == '"' || text[0] == '\'') {
		return text[1 : n-1]
	}
	return text
}

// namesZone reports whether a schedule begins with a time zone.
func namesZone(schedule string) bool {
	return strings.HasPrefix(schedule, zoneVariable+"=") || strings.HasPrefix(schedule, "TZ=")
}

// checkZone checks the name of a time zone. The empty name means UTC.
func checkZone(name string) error {
	if strings.EqualFold(name, "Local") || strings.EqualFold(name, "localtime") {
		return fmt.Errorf("the time zone %s may differ between nodes; use a name such as Europe/Berlin", name)
	}
	if _, err := time.LoadLocation(name); err != nil {
		return fmt.Errorf("unknown time zone %.64q; use a name such as Europe/Berlin, and import time/tzdata if the system lacks the zone", name)
	}
	return nil
}

// isComplete reports whether a text looks as if it was written to its end: it is not empty, and
// does not end within an invalid line.
func isComplete(text []byte, lines []line) bool {
	if len(lines) == 0 {
		return textfile.Trim(string(text)) != ""
	}
	last := lines[len(lines)-1]
	return last.err == nil || last.number <= bytes.Count(text, []byte("\n"))
}
