package cron

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/kith-go/kith/internal/base/textfile"
)

func readSaved(t *testing.T, text string) (Listing, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "crontab")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadFile(path)
}

// describe lists the jobs with their first fire time in June 2026, and the faults.
func describe(t *testing.T, all Listing) string {
	var lines []string
	for _, e := range all.Entries {
		next := e.Next(moment(t, "2026-05-31T23:59Z")).Add(e.Delay)
		lines = append(lines, fmt.Sprintf("%d: %s at %s", e.Line, e.Function, next.Format("01-02 15:04:05.999")))
	}
	for _, e := range all.Errors {
		lines = append(lines, fmt.Sprintf("%d: error: %v", e.Line, e.Err))
	}
	for _, e := range all.Warnings {
		lines = append(lines, fmt.Sprintf("%d: warning: %v", e.Line, e.Err))
	}
	return strings.Join(lines, "\n")
}

func inUTF16(text string, order binary.AppendByteOrder) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

const sample = `0 3 * * * | {"func": "backup", "args": {"to": "Zürich"}}
# für das Büro
MAILTO=ops@example.com
CRON_TZ=Asia/Tokyo
30 9 * * MON-FRI | {"func": "report"}
`

// Every way to save a crontab gives the same jobs, with the same names.
func TestSavedForms(t *testing.T) {
	plain, err := readSaved(t, sample)
	if want := "1: backup at 06-01 03:00:00\n5: report at 06-01 00:30:00"; err != nil || describe(t, plain) != want {
		t.Fatalf("%s, %v", describe(t, plain), err)
	}

	replace := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(sample) }
	for name, text := range map[string]string{
		"byte order mark":         "\ufeff" + sample,
		"CR LF":                   replace("\n", "\r\n"),
		"CR":                      replace("\n", "\r"),
		"no last line end":        strings.TrimSuffix(sample, "\n"),
		"UTF-16 of Notepad":       inUTF16("\ufeff"+replace("\n", "\r\n"), binary.LittleEndian),
		"UTF-16, big-endian":      inUTF16("\ufeff"+sample, binary.BigEndian),
		"Latin-1 in a comment":    replace("für das Büro", "f\xfcr das B\xfcro"),
		"two files in one":        replace("CRON_TZ", "\ufeffCRON_TZ"),
		"tabs":                    replace(" ", "\t"),
		"surrounding space":       " " + replace("\n", " \t\n  "),
		"no-break spaces":         replace(" * ", "\u00a0*\u00a0", " | ", "\u00a0|\u00a0"),
		"no spaces around |":      replace(" | ", "|"),
		"comments at line ends":   replace("\n", " # why | {not}\n"),
		"a quoted zone":           replace("=Asia/Tokyo", ` = "Asia/Tokyo"`),
		"a lower-case variable":   replace("CRON_TZ", "cron_tz"),
		"the zone within the job": replace("CRON_TZ=Asia/Tokyo\n", "\nCRON_TZ=Asia/Tokyo "),
	} {
		t.Run(name, func(t *testing.T) {
			got, err := readSaved(t, text)
			if err != nil || describe(t, got) != describe(t, plain) {
				t.Fatalf("%s, %v", describe(t, got), err)
			}
			for i, e := range got.Entries {
				if e.Name != plain.Entries[i].Name {
					t.Errorf("the name is %s, want %s", e.Name, plain.Entries[i].Name)
				}
			}
		})
	}
}

func TestUnreadableFiles(t *testing.T) {
	if _, err := readSaved(t, "\x1f\x8b\x08\x00"); err == nil || !strings.Contains(err.Error(), "plain text") {
		t.Errorf("a compressed file: %v", err)
	}

	path := filepath.Join(t.TempDir(), "crontab")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, MaxFileSize+1)); err != nil {
		t.Fatal(err)
	}
	if _, err := AddFile(t.Context(), nil, path); !errors.Is(err, textfile.ErrTooLarge) {
		t.Errorf("a large file: %v", err)
	}
}

var lineTests = []struct{ text, want string }{
	{`SHELL=/bin/sh` + "\n" + `"A B" = 'c|d'` + "\n" + `JSON={"a": 1}` + "\n" + `EMPTY=`, ""},
	{`0 9 * * * | {"func": "a=b"}`, "1: a=b at 06-01 09:00:00"},
	{`@daily|{"func":"f","args":{"a":"#","A":"|"}}`, "1: f at 06-01 00:00:00"},
	{`0 0 30 2 * | {"func": "f"}`, "1: warning: the schedule has no fire times"},

	{"CRON_TZ=Asia/Tokyo\nCRON_TZ=\n" + `0 9 * * * | {"func": "f"}`, "3: f at 06-01 09:00:00"},
	{"CRON_TZ=Asia/Tokyo\n" + `TZ=Europe/Berlin 0 9 * * * | {"func": "f"}`, "2: f at 06-01 07:00:00"},
	{"CRON_TZ=Asia/Tokyo\n" + `@daily | {"func": "f"}`, "2: f at 06-01 15:00:00"},
	{"TZ=Asia/Tokyo\n" + `0 9 * * * | {"func": "f"}`, "2: f at 06-01 09:00:00\n1: warning: TZ does not change"},
	{"CRON_TZ=Asia/Tokio\n" + `0 9 * * * | {"func": "f"}`, "2: error: the time zone in line 1 is not valid"},
	{"CRON_TZ=“Asia/Tokyo”", "typographic quote"},
	{"CRON_TZ=Local", "may differ between nodes"},
	{`CRON_TX=Asia/Tokyo 0 9 * * * | {"func": "f"}`, "1: error: schedule"},
	{`CRON_TZ=Asia/Tokyo 0 9 * * * {"func": "f"}`, `1: error: no "|"`},

	{`* * * * * | {"func": "f", "delay": 1500}`, "1: f at 06-01 00:00:01.5"},
	{`* * * * * | {"func": "f"}` + "\n" + `* * * * * | {"func": "f", "delay": "30s"}`, "2: f at 06-01 00:00:30"},
	{`* * * * * | {"func": "f", "delay": -1}`, "a delay of -1ms"},
	{`* * * * * | {"func": "f", "delay": 1e30}`, `"delay" must be a number of milliseconds`},
	{`* * * * * | {"func": "f", "delay": "soon"}`, `"soon" is not a duration`},

	{`0 3 * * * | {“func”: “f”}`, "typographic quote"},
	{`0 3 * * * | {"func": "f”}`, "typographic quote"},
	{`0 3 * * 1–5 | {"func": "f"}`, "typographic dash"},
	{`0 3 * * * | {'func': 'f'}`, "JSON needs double quotes"},
	{`0 3 * * * | {"func": "f",}`, "remove the last comma"},
	{`0 3 * * * | {"func": "f"}}`, "text after the end"},
	{`0 3 * * * | {"func": "f", "Func": "g"}`, `field "func" is repeated`},
	{`0 3 * * * | {"func": "f", "args": {"a": 1, "a": 2}}`, `field "a" is repeated`},
	{`0 3 * * * | {"func": "f", "timeout": 30}`, `"timeout" must be a duration`},
	{`0 3 * * * | {"func": "f", "overlap": "yes"}`, `"overlap" must be true or false`},
	{`0 3 * * * | "backup"`, "it must be an object"},
	{"0 3 * * * | {\"func\": \"f\", \"args\": \"Z\xfcrich\"}", "not UTF-8"},
	{"\x1b[34m# comment\x1b[0m", "escape codes"},
	{`0 3 * * * /usr/bin/backup`, `no "|"`},
	{`0 0 3 * * * | {"func": "f"}`, "5 fields"},
	{`@reboot | {"func": "f"}`, "no time of a reboot"},
}

func TestLines(t *testing.T) {
	for _, tt := range lineTests {
		all, err := readSaved(t, tt.text)
		if got := describe(t, all); err != nil || !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s\n got %s, %v\nwant %s", tt.text, got, err, tt.want)
		}
	}
}

// The default name identifies a job among nodes of different releases.
func TestDefaultName(t *testing.T) {
	all, err := readSaved(t, `0 3 * * * | {"func": "backup", "args": {"to": "s3"}}`)
	if err != nil || len(all.Entries) != 1 || all.Entries[0].Name != "backup-b825578a" {
		t.Errorf("%+v, %v", all, err)
	}
}

// No line is dropped silently, and fire times advance.
func FuzzCrontab(f *testing.F) {
	f.Add([]byte(sample))
	for _, tt := range lineTests {
		f.Add([]byte(tt.text))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := textfile.Decode(data)
		if err != nil && !errors.Is(err, textfile.ErrNotUTF8) {
			return
		}

		lines := parseCrontab(text, nil)
		isComplete(text, lines)
		names := make(map[string]bool)
		for _, l := range lines {
			if !l.variable && (l.job == nil) == (l.err == nil) {
				t.Fatalf("line %d has the job %v and the error %v", l.number, l.job, l.err)
			}
			if l.err != nil && strings.Contains(l.err.Error(), "strconv") && !strings.Contains(l.text, "strconv") {
				t.Fatal(l.err)
			}
			if l.job == nil {
				continue
			}
			if names[l.job.name] {
				t.Fatalf("two jobs have the name %q", l.job.name)
			}
			names[l.job.name] = true

			at := time.Date(2026, 3, 28, 0, 0, 0, 0, time.UTC)
			if next := l.job.times.next(at); !next.IsZero() && !next.After(at) {
				t.Fatalf("%q: %v follows %v", l.job.schedule, next, at)
			}
		}
	})
}
