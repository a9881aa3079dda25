package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/kith-go/kith/internal/base/phrase"
)

// output is standard output. It remembers the first write that failed, so that a command fails if
// its output is lost.
type output struct {
	w   io.Writer
	err error
}

// Write implements [io.Writer].
func (o *output) Write(p []byte) (int, error) {
	if o.err != nil {
		return 0, o.err
	}
	n, err := o.w.Write(p)
	o.err = err
	return n, err
}

// isTerminal reports whether w is a terminal.
func isTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// clean makes text from elsewhere harmless to a terminal: control characters, except for line ends
// and tabs, become question marks.
func clean(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && (unicode.IsControl(r) || r == utf8.RuneError) {
			return '?'
		}
		return r
	}, text)
}

// print prints v as JSON if --json is set, and otherwise calls text.
func (a *app) print(v any, text func()) error {
	if a.asJSON {
		return a.printJSON(v, "  ")
	}
	text()
	return nil
}

// printChecked is print for a check: unless ok, the command ends with the exit code.
func (a *app) printChecked(v any, ok bool, code int, text func()) error {
	err := a.print(v, text)
	if err == nil && !ok {
		err = &exitError{code: code}
	}
	return err
}

// printLine prints v as one line of JSON if --json is set, and otherwise the line that text
// returns.
func (a *app) printLine(v any, text func() string) error {
	if a.asJSON {
		return a.printJSON(v, "")
	}
	_, err := io.WriteString(a.stdout, clean(text())+"\n")
	return err
}

func (a *app) printJSON(v any, indent string) error {
	enc := json.NewEncoder(a.stdout)
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// say writes a line to standard output.
func (a *app) say(format string, args ...any) {
	io.WriteString(a.stdout, clean(fmt.Sprintf(format, args...))+"\n")
}

// note writes a line to standard error.
func (a *app) note(format string, args ...any) {
	io.WriteString(a.stderr, clean(a.withoutSecrets(fmt.Sprintf(format, args...)))+"\n")
}

// style is how text looks on a terminal.
type style string

const (
	plain  style = ""
	good   style = "\x1b[32m"
	doubt  style = "\x1b[33m"
	bad    style = "\x1b[31m"
	faint  style = "\x1b[2m"
	strong style = "\x1b[1m"
	reset        = "\x1b[0m"
)

// paint returns text in a style if standard output may be coloured.
func (a *app) paint(text string, s style) string {
	if s == plain || !a.terminal || a.getenv("NO_COLOR") != "" || a.getenv("TERM") == "dumb" {
		return text
	}
	return string(s) + text + reset
}

// cell is one field of a table.
type cell struct {
	text  string
	style style
}

// table aligns rows in columns. Unlike text/tabwriter it knows that colours have no width.
type table struct{ rows [][]cell }

// newTable returns a table with a head, if there is one.
func newTable(head ...string) *table {
	t := new(table)
	if len(head) > 0 {
		row := make([]cell, len(head))
		for i, h := range head {
			row[i] = cell{h, strong}
		}
		t.rows = append(t.rows, row)
	}
	return t
}

// add appends a row; each field is a cell, or anything that can be printed.
func (t *table) add(fields ...any) {
	row := make([]cell, len(fields))
	for i, f := range fields {
		c, ok := f.(cell)
		if !ok {
			c.text = fmt.Sprint(f)
		}
		c.text = strings.Join(strings.Fields(clean(c.text)), " ")
		row[i] = c
	}
	t.rows = append(t.rows, row)
}

// render returns the table, with every cell in its style.
func (t *table) render(paint func(string, style) string) string {
	var width []int
	for _, row := range t.rows {
		for i, c := range row {
			if i == len(width) {
				width = append(width, 0)
			}
			width[i] = max(width[i], utf8.RuneCountInString(c.text))
		}
	}
	var out strings.Builder
	for _, row := range t.rows {
		gap := 0
		for i, c := range row {
			if c.text != "" {
				out.WriteString(strings.Repeat(" ", gap) + paint(c.text, c.style))
				gap = 0
			}
			gap += width[i] - utf8.RuneCountInString(c.text) + 2
		}
		out.WriteByte('\n')
	}
	return out.String()
}

func (a *app) printTable(t *table) { io.WriteString(a.stdout, t.render(a.paint)) }

func either[T any](yes bool, a, b T) T {
	if yes {
		return a
	}
	return b
}

// orDash returns "-" for unknown text.
func orDash(text string) string { return either(text == "", "-", text) }

// excerpt returns the beginning of a value.
func excerpt(value []byte) string {
	const most = 60
	if len(value) > most {
		return fmt.Sprintf("%q… (%s)", value[:most], phrase.Size(int64(len(value))))
	}
	return fmt.Sprintf("%q", value)
}

// ago returns how long before now t was.
func ago(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return span(now.Sub(t))
}

// span formats a duration with about two digits.
func span(d time.Duration) string {
	for _, r := range []struct{ below, unit time.Duration }{
		{time.Millisecond, 10 * time.Microsecond}, {10 * time.Millisecond, 100 * time.Microsecond}, {time.Second, time.Millisecond},
		{10 * time.Second, 100 * time.Millisecond}, {time.Hour, time.Second}, {48 * time.Hour, time.Minute},
	} {
		if d < r.below {
			return strings.Replace(max(0, d).Round(r.unit).String(), "m0s", "m", 1)
		}
	}
	return fmt.Sprintf("%dd", d/(24*time.Hour))
}

// childOutput returns the writer for the output of child processes. If standard output is a file,
// children write to it directly, so a process that keeps it open does not delay kith.
func (a *app) childOutput() io.Writer {
	if out, ok := a.stdout.(*output); ok {
		return out.w
	}
	return a.stdout
}
