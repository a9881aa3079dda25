package cron

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// TestTimes lists the fire times that follow a moment.
func TestTimes(t *testing.T) {
	for _, tt := range []struct{ schedule, after, want string }{
		{"0 3 * * *", "2026-12-31T03:00Z", "2027-01-01T03:00Z 2027-01-02T03:00Z"},
		{"*/20 8-9 * * *", "2026-06-01T08:30Z", "2026-06-01T08:40Z 2026-06-01T09:00Z 2026-06-01T09:20Z 2026-06-01T09:40Z 2026-06-02T08:00Z"},
		{"0 0 29 2 *", "2025-01-01T00:00Z", "2028-02-29T00:00Z 2032-02-29T00:00Z"},
		{"0 0 1 jan,JUL *", "2026-01-01T00:00Z", "2026-07-01T00:00Z 2027-01-01T00:00Z"},
		{"0 0 * * 7", "2026-12-23T00:00Z", "2026-12-27T00:00Z 2027-01-03T00:00Z"},
		{"0 0 * * 0", "2026-12-23T00:00Z", "2026-12-27T00:00Z 2027-01-03T00:00Z"},
		{"0 0 * * SAT-7", "2026-12-23T00:00Z", "2026-12-26T00:00Z 2026-12-27T00:00Z 2027-01-02T00:00Z"},
		{"0 0 13 * FRI", "2026-02-10T00:00Z", "2026-02-13T00:00Z 2026-02-20T00:00Z 2026-02-27T00:00Z 2026-03-06T00:00Z 2026-03-13T00:00Z"}, // either field
		{"0 0 */10 * FRI", "2026-05-01T00:00Z", "2026-07-31T00:00Z 2026-08-21T00:00Z"},                                                     // both fields
		{"0 0 1,* * FRI", "2026-05-01T00:00Z", "2026-05-02T00:00Z 2026-05-03T00:00Z"},                                                      // either field
		{"0 0 1-31 * FRI", "2026-05-01T00:00Z", "2026-05-02T00:00Z 2026-05-03T00:00Z"},
		{"0 0 30 2 FRI", "2026-01-01T00:00Z", "2026-02-06T00:00Z"},
		{"0 0 29 2 */7", "2089-01-01T00:00Z", "2128-02-29T00:00Z"},
		{"0 0 * * 0-7/2", "2026-12-23T00:00Z", "2026-12-24T00:00Z 2026-12-26T00:00Z 2026-12-27T00:00Z 2026-12-29T00:00Z"},
		{"0 0 * * mon-FRI/4", "2026-12-23T00:00Z", "2026-12-25T00:00Z 2026-12-28T00:00Z"},
		{"09,39 08 * * *", "2026-06-01T00:00Z", "2026-06-01T08:09Z 2026-06-01T08:39Z"},
		{"0 23-1 * * *", "2026-06-01T12:00Z", "2026-06-01T23:00Z 2026-06-02T00:00Z 2026-06-02T01:00Z"},

		{"0 0 * * Monday-TUESDAY,sunday", "2026-12-23T00:00Z", "2026-12-27T00:00Z 2026-12-28T00:00Z 2026-12-29T00:00Z 2027-01-03T00:00Z"},
		{"0 0 * * Friday-Sunday", "2026-12-23T00:00Z", "2026-12-25T00:00Z 2026-12-26T00:00Z 2026-12-27T00:00Z 2027-01-01T00:00Z"},
		{"0 0 * * Wednesday,Thurs", "2026-12-22T00:00Z", "2026-12-23T00:00Z 2026-12-24T00:00Z"},
		{"0 0 1 March-july/4,Sept *", "2026-01-01T00:00Z", "2026-03-01T00:00Z 2026-07-01T00:00Z 2026-09-01T00:00Z"},

		// A step that exceeds its range leaves the first value.
		{"*/60 * * * *", "2026-06-01T08:30Z", "2026-06-01T09:00Z 2026-06-01T10:00Z"},
		{"*/90 */24 * * *", "2026-06-01T08:30Z", "2026-06-02T00:00Z 2026-06-03T00:00Z"},
		{"5-5/10 0 1 */12 *", "2026-06-01T08:30Z", "2027-01-01T00:05Z 2028-01-01T00:05Z"},

		{"@hourly", "2026-06-01T08:30Z", "2026-06-01T09:00Z"},
		{"@midnight", "2026-06-01T08:30Z", "2026-06-02T00:00Z"},
		{"@monthly", "2026-06-01T08:30Z", "2026-07-01T00:00Z"},
		{"@yearly", "2026-06-01T08:30Z", "2027-01-01T00:00Z"},
		{"@annually", "2026-06-01T08:30Z", "2027-01-01T00:00Z"},
		{"@daily", "2026-06-01T08:30Z", "2026-06-02T00:00Z"},
		{"@weekly", "2026-12-23T00:00Z", "2026-12-27T00:00Z"},
		{"@every 90m", "2026-06-01T00:10Z", "2026-06-01T01:30Z 2026-06-01T03:00Z"},

		{"CRON_TZ=Asia/Tokyo 0 3 * * *", "2026-06-01T00:00Z", "2026-06-01T18:00Z"},
		// Clocks are set forward from 2:00 to 3:00.
		{"CRON_TZ=Europe/Berlin 30 2 * * *", "2026-03-28T12:00Z", "2026-03-29T01:30Z 2026-03-30T00:30Z"},
		{"CRON_TZ=Europe/Berlin 0 3 * * *", "2026-03-28T12:00Z", "2026-03-29T01:00Z 2026-03-30T01:00Z"},
		{"CRON_TZ=Europe/Berlin 0 * * * *", "2026-03-28T23:30Z", "2026-03-29T00:00Z 2026-03-29T01:00Z 2026-03-29T02:00Z"},
		{"CRON_TZ=America/Sao_Paulo 0 0 * * *", "2018-11-03T12:00Z", "2018-11-04T03:00Z 2018-11-05T02:00Z"},
		// Clocks are set back from 3:00 to 2:00.
		{"CRON_TZ=Europe/Berlin 30 2 * * *", "2026-10-24T12:00Z", "2026-10-25T00:30Z 2026-10-26T01:30Z"},
		{"CRON_TZ=Europe/Berlin 0,30 2 * * *", "2026-10-24T12:00Z", "2026-10-25T00:00Z 2026-10-25T00:30Z 2026-10-26T01:00Z"},
		{"CRON_TZ=Europe/Berlin 0 3 * * *", "2026-10-24T12:00Z", "2026-10-25T02:00Z 2026-10-26T02:00Z"},
		{"CRON_TZ=Europe/Berlin 0 * * * *", "2026-10-24T23:30Z", "2026-10-25T00:00Z 2026-10-25T01:00Z 2026-10-25T02:00Z"},
	} {
		times, err := parseTimes(tt.schedule)
		if err != nil {
			t.Errorf("%s: %v", tt.schedule, err)
			continue
		}
		var got []string
		want := strings.Fields(tt.want)
		for at := moment(t, tt.after); len(got) < len(want); {
			at = times.next(at)
			got = append(got, at.Format(short))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s after %s:\n got %s\nwant %s", tt.schedule, tt.after, got, want)
		}
	}
}

const short = "2006-01-02T15:04Z07:00"

func moment(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse(short, text)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func TestInvalidTimes(t *testing.T) {
	for _, schedule := range []string{
		"", "* * * *", "* * * * * *", "60 * * * *", "0 24 * * *", "0 0 0 * *", "0 0 * 13 *", "0 0 * * 8", "*/0 * * * *", "5-x * * * *",
		", * * * *", "0 0 * * MON#2", "0 0 L * *", "1-2-3 * * * *", "5-64/30 * * * *",
		"@reboot", "@triggered", "@every_start 1m", "@every 10ms", "@every soon",
		"CRON_TZ=UTC", "CRON_TZ=Mars/Base 0 0 * * *", "TZ=",
	} {
		if times, err := parseTimes(schedule); err == nil {
			t.Errorf("%q is valid: %+v", schedule, times)
		}
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	for schedule, want := range map[string]string{
		"x * * * *":                     `the minute must be a number from 0 to 59, not "x"`,
		"99999999999999999999 * * * *":  "the minute must be",
		"0 9am * * *":                   "the hour must be",
		"0 *-5 * * *":                   "the hour must be",
		"0 0 Monday * *":                "the day of the month must be",
		"0 0 1 Mai *":                   "a name such as Feb or February",
		"0 0 * * Montag":                "a name such as Mon or Monday",
		"0 0 * * Mo-Fr":                 `not "Mo"`,
		"*/1.5 * * * *":                 `the step "1.5" in the minute`,
		"*/ * * * *":                    "not a value",
		"-5 * * * *":                    "not a value",
		"0 9 * * MON, FRI":              "write lists without spaces",
		"@every 1w":                     "not a duration",
		"CRON_TZ=Local 0 9 * * *":       "may differ between nodes",
		`CRON_TZ="Local" 0 9 * * *`:     "may differ between nodes",
		"TZ=Local @daily":               "may differ between nodes",
		"CRON_TZ=localtime @every 1h":   "may differ between nodes",
		"CRON_TZ=Europe/Bern 0 9 * * *": "use a name such as Europe/Berlin",
	} {
		if _, err := parseTimes(schedule); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", schedule, err, want)
		}
	}
}

// TestDue: what a leader does at a moment, depending on the last fire time that was claimed.
func TestDue(t *testing.T) {
	times, err := parseTimes("0 * * * *")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ what, last, now, due, next string }{
		{"nothing", "2026-06-01T08:00Z", "2026-06-01T08:59Z", "", "2026-06-01T09:00Z"},
		{"on time", "2026-06-01T08:00Z", "2026-06-01T09:00Z", "2026-06-01T09:00Z", "2026-06-01T10:00Z"},
		{"late", "2026-06-01T08:00Z", "2026-06-01T09:59Z", "2026-06-01T09:00Z", "2026-06-01T10:00Z"},
		{"several missed: the latest", "2026-06-01T03:00Z", "2026-06-01T09:30Z", "2026-06-01T09:00Z", "2026-06-01T10:00Z"},
		{"the clock was set back", "2026-06-01T09:00Z", "2026-06-01T08:59Z", "", "2026-06-01T10:00Z"},
	} {
		due, next := times.due(moment(t, tt.last), moment(t, tt.now), 2*time.Hour)
		got := ""
		if !due.IsZero() {
			got = due.Format(short)
		}
		if got != tt.due || next.Format(short) != tt.next {
			t.Errorf("%s: %q is due, then %s; want %q, then %s", tt.what, got, next.Format(short), tt.due, tt.next)
		}
	}
	if due, _ := times.due(moment(t, "2026-06-01T03:00Z"), moment(t, "2026-06-01T09:30Z"), 10*time.Minute); !due.IsZero() {
		t.Errorf("%v is due outside of the window", due)
	}
}
