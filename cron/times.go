package cron

import (
	"errors"
	"slices"
	"strings"
	"time"

	parser "github.com/netresearch/go-cron"
)

// times are the fire times of a schedule.
type times struct {
	parser.Schedule
	// zone is not nil if times that occur twice, because clocks are set back, count once.
	zone *time.Location
}

// errNever is about a schedule such as "0 0 30 2 *". Crontabs use that to disable a line.
var errNever = errors.New("the schedule has no fire times: the day never occurs in the month")

// searchYears is more than the longest time between two fire times: February 29 falls on the same
// weekday again after at most 40 years.
const searchYears = 41

// parseTimes reads a schedule whose fields are separated by single spaces.
func parseTimes(schedule string) (times, error) {
	fields, zone := strings.Fields(schedule), ""
	if namesZone(schedule) {
		_, name, _ := strings.Cut(fields[0], "=")
		if err := checkZone(unquote(name)); err != nil {
			return times{}, err
		}
		fields, zone = fields[1:], fields[0]+" "
	}
	if slices.Contains(fields, "@reboot") {
		return times{}, errors.New("a cluster has no time of a reboot; call the function when the program starts")
	}
	short, err := shortenFields(fields)
	if err != nil {
		return times{}, err
	}

	p := parser.MustNewParser(parser.Minute | parser.Hour | parser.Dom | parser.Month | parser.Dow | parser.Descriptor |
		parser.DowOrDom | parser.StepWildcard | parser.LenientSteps | parser.AlignEvery)
	parsed, err := p.WithMaxSearchYears(searchYears).Parse(zone + strings.Join(short, " "))
	if err != nil {
		return times{}, err
	}

	switch s := parsed.(type) {
	case *parser.SpecSchedule:
		const allHours = 1<<24 - 1
		if s.Location == time.Local { // no zone is named
			s.Location = time.UTC
		}
		if len(fields) == 5 { // only a leading * makes a day field a wildcard, so "1,*" is not one
			s.DowOrDom = !isWildcard(fields[2]) && !isWildcard(fields[4])
			s.Dom, s.Dow = uint64(uint32(s.Dom)), uint64(uint32(s.Dow)) // without the parser's mark
		}
		if s.Hour&allHours != allHours {
			return times{s, s.Location}, nil
		}
	case parser.AlignedSchedule:
	default:
		return times{}, errors.New("it has no times that all nodes know")
	}
	return times{Schedule: parsed}, nil
}

func isWildcard(field string) bool { return field[0] == '*' || field[0] == '?' }

// next returns the first fire time after t, zero if there is none.
func (s times) next(t time.Time) time.Time {
	next := s.Next(t)
	for s.zone != nil && isRepeated(next.In(s.zone)) {
		next = s.Next(next)
	}
	return next
}

// isRepeated reports whether clocks have shown t's time before, because they were set back since.
func isRepeated(t time.Time) bool {
	start, _ := t.ZoneBounds()
	if start.IsZero() {
		return false
	}
	_, before := start.Add(-time.Second).Zone()
	_, after := t.Zone()
	return t.Sub(start) < time.Duration(before-after)*time.Second
}

// due returns two fire times. The first is the latest fire time after last and not after now, or
// zero if there is none within the window. The second is the first fire time after now.
func (s times) due(last, now time.Time, window time.Duration) (due, next time.Time) {
	for next = s.next(later(last, now.Add(-window))); !next.IsZero() && !next.After(now); next = s.next(next) {
		due = next
	}
	return due, next
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
