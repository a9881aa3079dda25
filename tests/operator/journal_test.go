package operator_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/kithtest/memdisk"
)

const (
	// shownLogLines is how many lines of the nodes' log a failure shows from the beginning of the
	// last procedure, and how many from its end.
	shownLogLines = 60
	// shownRepeats is how often it shows the same line.
	shownRepeats = 3
)

// journal has the operator's steps and the log of the nodes, in order, and the violations that
// programs have found. It is safe for concurrent use.
type journal struct {
	start time.Time

	mu         sync.Mutex // guards the fields below
	lines      []line
	heading    string // of a procedure that has no step yet
	procedure  int    // the first line of the latest procedure
	violations []string
}

type line struct {
	at   time.Duration
	text string
	log  bool // from a node
}

func newJournal() *journal { return &journal{start: time.Now()} }

// now returns the virtual time since the run began.
func (j *journal) now() time.Duration { return time.Since(j.start) }

// begin names the procedure of the next steps.
func (j *journal) begin(procedure string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.heading = procedure
}

// step records what the operator does, or a fault.
func (j *journal) step(format string, args ...any) {
	text := fmt.Sprintf(format, args...)

	j.mu.Lock()
	defer j.mu.Unlock()
	if j.heading != "" {
		j.procedure = len(j.lines)
		j.lines = append(j.lines, line{at: j.now(), text: "== " + j.heading})
		j.heading = ""
	}
	j.lines = append(j.lines, line{at: j.now(), text: text})
}

// violation records a broken promise. The operator fails the test when it next looks.
func (j *journal) violation(format string, args ...any) {
	text := fmt.Sprintf(format, args...)

	j.mu.Lock()
	defer j.mu.Unlock()
	j.violations = append(j.violations, text)
}

// firstViolation returns "" if there is none.
func (j *journal) firstViolation() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.violations) == 0 {
		return ""
	}
	return j.violations[0]
}

// logger returns the logger of a node.
func (j *journal) logger(name string) *slog.Logger {
	dropTime := func(groups []string, a slog.Attr) slog.Attr {
		if len(groups) == 0 && a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(nodeLog{j, name}, &slog.HandlerOptions{ReplaceAttr: dropTime}))
}

// noise identifies lines that result from the test's settings, or come from a killed process.
var noise = []string{"level=INFO msg=snapshot ", "Config.Messages.Off", memdisk.ErrGone.Error()}

type nodeLog struct {
	*journal
	name string
}

// Write takes one line.
func (l nodeLog) Write(p []byte) (int, error) {
	text := "    " + l.name + ": " + strings.TrimSpace(string(p))
	if slices.ContainsFunc(noise, func(s string) bool { return strings.Contains(text, s) }) {
		return len(p), nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, line{at: l.now(), text: text, log: true})
	return len(p), nil
}

// text returns all steps, with the whole log or with a part of that of the last procedure.
func (j *journal) text(wholeLog bool) string {
	j.mu.Lock()
	lines, procedure := slices.Clone(j.lines), j.procedure
	j.mu.Unlock()

	var b strings.Builder
	repeats := make(map[string]int)
	for i, l := range lines {
		shown := i >= procedure && (i < procedure+shownLogLines || i >= len(lines)-shownLogLines)
		if shown {
			repeats[l.text]++
		}
		if !l.log || wholeLog || shown && repeats[l.text] <= shownRepeats {
			fmt.Fprintf(&b, "%8.3f %s\n", l.at.Seconds(), l.text)
		}
	}
	return b.String()
}
