package cron

import (
	"fmt"
	"strings"
	"testing"
)

// Which lines keep which job, when an edit makes some invalid.
func TestKeptJobs(t *testing.T) {
	const (
		backup  = `0 3 * * * | {"func": "backup", "args": {"to": "s3"}}`
		toTape  = `0 4 * * 0 | {"func": "backup", "args": {"to": "tape"}}`
		report  = `0 9 * * * | {"func": "report", "name": "daily"}`
		invalid = `0 25 * * * | {"func": "backup"}`
	)
	for _, tt := range []struct {
		name          string
		before, after []string
		want          string // pairs of a line after the edit and the line before it whose job stays
	}{
		{"a comma", []string{backup, report}, []string{strings.Replace(backup, "}}", "},}", 1), report}, "1<-1"},
		{"the schedule", []string{backup, toTape}, []string{backup, "0 44" + toTape[3:]}, "2<-2"},
		{"quotes, and lines above", []string{backup}, []string{report, "#", strings.ReplaceAll(backup, `"`, "”")}, "3<-1"},
		{"one of two similar lines", []string{backup, toTape}, []string{toTape + "}"}, "1<-2"},
		{"both", []string{backup, toTape}, []string{toTape + "}", backup + "}"}, "1<-2 2<-1"},
		{"a name", []string{report}, []string{`99 * * * * | {"func": "other", "name": "daily"}`}, "1<-1"},
		{"the zone", []string{"CRON_TZ=UTC", backup, report}, []string{"CRON_TZ=Mars", backup, report}, "2<-2 3<-3"},

		{"a removal beside an old fault", []string{backup, invalid}, []string{invalid}, ""},
		{"a removal beside another function", []string{backup}, []string{report + "}"}, ""},
		{"a valid change beside a new fault", []string{backup}, []string{"5" + backup[1:], invalid}, ""},
		{"a copy of a line", []string{backup, toTape}, []string{backup, backup}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			before := parseCrontab([]byte(strings.Join(tt.before, "\n")), nil)
			after := parseCrontab([]byte(strings.Join(tt.after, "\n")), nil)
			entries, numbers := make(map[string]*entry), make(map[string]int)
			for _, l := range before {
				if l.job != nil {
					entries[l.job.name], numbers[l.job.name] = &entry{job: l.job, text: l.text}, l.number
				}
			}

			var got []string
			kept := keptJobs(before, after, entries)
			for _, l := range after {
				if name, ok := kept[l.number]; ok {
					got = append(got, fmt.Sprintf("%d<-%d", l.number, numbers[name]))
				}
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("kept %q, want %q", got, tt.want)
			}
		})
	}
}
